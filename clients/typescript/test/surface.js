// surface.js FOLDER prints what programs can use of the package in FOLDER. integration/clients/compare explains the lines.
import { createRequire } from "node:module";

const ts = createRequire(import.meta.url)("typescript"); // unlike import, it obeys NODE_PATH
const index = `${process.argv[2]}/index.ts`;
const program = ts.createProgram([index], { strict: true, target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.Preserve, types: [] });
const checker = program.getTypeChecker();

// The flow of a value is 1 if the program gives it, -1 if the program gets it, and 0 for a type on its own.
// outer has the types that contain this one.
function describe(path, type, flow, outer) {
  if (type.isUnion()) {
    if (flow < 0) console.log(`${path} has ${type.types.length} alternatives`);
    for (const member of type.types) describe(path, member, flow, outer);
  } else if (!(type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection))) {
    console.log(`${path} can be ${checker.typeToString(type)}`);
  } else if (isNamed(type.symbol)) {
    console.log(`${path} can be ${type.symbol.name}`);
    const parts = type.objectFlags & ts.ObjectFlags.Reference ? checker.getTypeArguments(type) : [];
    if (!outer.includes(type)) parts.forEach((part, i) => describe(`${path}<${i}>`, part, flow, [...outer, type]));
  } else if (!outer.includes(type)) {
    members(path, type, flow, [...outer, type]);
  }
}

// Classes, and the interfaces of the standard library, are known by their names.
function isNamed(symbol) {
  if (symbol?.flags & ts.SymbolFlags.Class) return true;
  return symbol?.flags & ts.SymbolFlags.Interface && program.isSourceFileDefaultLibrary(symbol.declarations[0].getSourceFile());
}

function members(path, type, flow, outer) {
  console.log(path);
  for (const member of checker.getPropertiesOfType(type)) {
    const declaration = member.valueDeclaration;
    if (member.name.startsWith("#") || (declaration && ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.Private)) continue;
    if (flow && !(member.flags & ts.SymbolFlags.Optional)) console.log(`${path} ${flow > 0 ? "needs" : "always has"} ${member.name}`);
    describe(`${path}.${member.name}`, checker.getTypeOfSymbol(member), flow, outer);
  }
  for (const { type: element } of checker.getIndexInfosOfType(type)) describe(`${path}[]`, element, flow, outer);
  for (const signature of type.getCallSignatures()) call(path, signature, flow, outer);
}

function call(path, signature, flow, outer) {
  console.log(path);
  signature.parameters.forEach((parameter, i) => {
    if (flow < 0 && !checker.isOptionalParameter(parameter.valueDeclaration)) console.log(`${path} needs parameter ${i}`);
    describe(`${path}(${i})`, checker.getTypeOfSymbol(parameter), -flow, outer);
  });
  describe(`${path}()`, signature.getReturnType(), flow, outer);
}

for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(index)))) {
  const { name } = exported;
  const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
  const isValue = symbol.flags & ts.SymbolFlags.Value && !exported.declarations.some(ts.isTypeOnlyImportOrExportDeclaration);
  if (isValue) console.log(`${name} is a value`);
  if (symbol.flags & ts.SymbolFlags.Class) {
    const type = checker.getDeclaredTypeOfSymbol(symbol);
    members(name, type, -1, []);
    for (const base of type.getBaseTypes()) console.log(`${name} extends ${base.symbol.name}`);
    if (isValue) for (const signature of checker.getTypeOfSymbol(symbol).getConstructSignatures()) call(`new ${name}`, signature, -1, []);
  } else if (symbol.flags & ts.SymbolFlags.Value) {
    describe(name, checker.getTypeOfSymbol(symbol), -1, []);
  } else {
    describe(name, checker.getDeclaredTypeOfSymbol(symbol), 0, []);
  }
}

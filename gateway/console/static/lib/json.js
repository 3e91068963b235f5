// Takes JSON apart without parsing it, so that each number stays as it is written.

const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:]/g; // the strings and the punctuation

/** Returns [name, JSON of the value] for the members of an object. */
export function members(json) {
  const all = [];
  let [depth, name, begin] = [0, null, 0];
  for (const {0: token, index} of json.matchAll(TOKENS)) {
    if (depth === 1 && name === null && token[0] === '"') name = JSON.parse(token);
    else if (depth === 1 && token === ':') begin = index + 1;
    else if (depth === 1 && (token === ',' || token === '}')) {
      all.push([name, json.slice(begin, index)]);
      name = null;
    }
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
  }
  return all;
}

export function indented(json) {
  let depth = 0;
  const newLine = () => '\n' + '  '.repeat(depth);
  return json.replace(TOKENS, token => {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    if (token.length > 1) return token;
    return token === ':' ? ': ' : '}]'.includes(token) ? newLine() + token : token + newLine();
  });
}

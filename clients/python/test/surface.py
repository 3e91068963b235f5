"""surface.py FOLDER prints what programs can use of the package in FOLDER.

integration/clients/compare explains the lines.
"""

import importlib
import inspect
import re
import sys
import typing
from collections.abc import Callable, Iterator
from types import UnionType


def text(kind: object) -> str:
    """Names a type without the private module that has it."""
    return re.sub(r"perdure\._\w+\.", "", inspect.formatannotation(kind))


def alternatives(kind: object) -> list[str]:
    """A parameter may accept more later, so each member of a union is a fact of its own."""
    if typing.get_origin(kind) in (typing.Union, UnionType, typing.Literal):
        return [name for member in typing.get_args(kind) for name in alternatives(member)]
    return [text(kind)]


def function(path: str, value: Callable[..., object]) -> Iterator[str]:
    hints = typing.get_type_hints(value)
    parameters = inspect.signature(value).parameters
    if path.endswith(".__init__") and {"transport", "json"} & set(parameters):
        return  # only the package calls it
    yield path
    yield f"{path} {'awaits' if inspect.iscoroutinefunction(value) else 'returns'} {text(hints.get('return'))}"
    for position, (name, parameter) in enumerate(parameters.items()):
        if parameter.kind in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
            yield f"{path} takes {name} by name"
        if parameter.kind is not parameter.KEYWORD_ONLY:
            yield f"{path} takes {name} at {position}"
        yield from (f"{path} takes {name} as {kind}" for kind in alternatives(hints.get(name)))
        if parameter.default is not parameter.empty:
            yield f"{path} has the default {name}={re.sub(' at 0x[0-9a-f]+', '', repr(parameter.default))}"
        elif parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            yield f"{path} needs {name}"


def members(path: str, value: type) -> Iterator[str]:
    for name, kind in typing.get_type_hints(value).items():
        if not name.startswith("_"):
            yield f"{path}.{name} has the type {text(kind)}"
    for base in value.__mro__:
        yield f"{path} is a {base.__name__}"
        if not base.__module__.startswith("perdure"):
            continue
        for name, kind in re.findall(r"self\.([a-z]\w*)(: [^=\n]+)? = ", inspect.getsource(base)):
            yield f"{path}.{name}"
            yield f"{path}.{name}{kind}"
        for name in vars(base):
            member = getattr(value, name, None)
            if re.match(r"_[^_]", name):
                continue
            if isinstance(member, property) and member.fget:
                yield f"{path}.{name}"
                yield f"{path}.{name} has the type {text(typing.get_type_hints(member.fget).get('return'))}"
            elif inspect.isfunction(member) or inspect.ismethod(member):
                yield from function(f"{path}.{name}", member)


def main() -> None:
    sys.path.insert(0, sys.argv[1])
    package = importlib.import_module("perdure")
    for name in package.__all__:
        value = getattr(package, name)
        print(name)
        if inspect.isclass(value):
            print(*members(name, value), sep="\n")
        elif inspect.isfunction(value):
            print(*function(name, value), sep="\n")
        else:
            print(*(f"{name} can be {kind}" for kind in alternatives(value)), sep="\n")


main()

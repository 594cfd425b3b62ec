"""Prints the Python library's API as JSON (see tools/site/README.md).

It parses the sources, because the fields of classes are documented in comments.
"""

import ast
import io
import json
import re
import tokenize
from collections.abc import Iterator
from pathlib import Path
from typing import Any

PACKAGE = Path("clients/python/sidelog")
FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
Item = dict[str, Any]

# Top-level names are unique in the package, because bundle.py joins its modules into one file.
definitions: dict[str, ast.stmt] = {}
comments: dict[ast.AST, str] = {}


def read_module(path: Path) -> None:
    source = path.read_text(encoding="utf-8")
    trailing: dict[int, str] = {}
    standalone: dict[int, str] = {}
    for token in tokenize.generate_tokens(io.StringIO(source).readline):
        if token.type == tokenize.COMMENT and not re.match(r"# (type:|noqa)", token.string):
            table = standalone if token.line.lstrip().startswith("#") else trailing
            table[token.start[0]] = token.string.lstrip("# ")
    module = ast.parse(source)
    for node in ast.walk(module):
        if isinstance(node, (ast.Assign, ast.AnnAssign, ast.TypeAlias)):
            text, line = trailing.get(node.end_lineno, ""), node.lineno - 1
            while line in standalone:
                text, line = f"{standalone[line]} {text}", line - 1
            comments[node] = text.strip()
    for node in module.body:
        if isinstance(node, (ast.ClassDef, *FUNCTIONS)):
            definitions[node.name] = node
        elif isinstance(node, ast.Assign):
            definitions[ast.unparse(node.targets[0])] = node
        elif isinstance(node, ast.TypeAlias):
            definitions[node.name.id] = node


def exported_names(package: Path) -> list[str]:
    module = ast.parse((package / "__init__.py").read_text(encoding="utf-8"))
    imports = [node for node in ast.walk(module) if isinstance(node, ast.ImportFrom)]
    return [alias.name for node in imports for alias in node.names if alias.name != "*"]


def lineage(node: ast.ClassDef) -> Iterator[ast.ClassDef]:
    """Yields the base classes that the package defines, and then the class itself."""
    for base in node.bases:
        parent = definitions.get(ast.unparse(base).partition("[")[0])
        if isinstance(parent, ast.ClassDef):
            yield from lineage(parent)
    yield node


def generic_name(node: ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef) -> str:
    parameters = ", ".join(map(ast.unparse, node.type_params))
    return f"{node.name}[{parameters}]" if parameters else node.name


def describe_function(node: ast.FunctionDef | ast.AsyncFunctionDef) -> Item:
    keyword = "async def" if isinstance(node, ast.AsyncFunctionDef) else "def"
    parameters = re.sub(r"^(self|cls)\b(, )?(/, )?", "", ast.unparse(node.args)).replace("=", " = ")
    returns = f" -> {ast.unparse(node.returns)}" if node.returns else ""
    signature = f"{keyword} {generic_name(node)}({parameters}){returns}"
    return {"name": node.name, "doc": ast.get_docstring(node) or "", "signatures": [signature]}


def describe_fields(node: ast.AST, prefix: str = "") -> Iterator[Item]:
    """Yields the public names that a statement assigns, if they begin with `prefix`."""
    if isinstance(node, ast.AnnAssign):
        target, shown = node.target, re.sub(r"^_\w+\[(.*)\]$", r"\1", ast.unparse(node.annotation))
    elif isinstance(node, ast.Assign):
        target, shown = node.targets[0], ""
    else:
        return
    if isinstance(node.value, ast.Constant) and not prefix:
        shown = f"{shown} = {ast.unparse(node.value)}".strip()
    for name in map(ast.unparse, getattr(target, "elts", [target])):
        if re.fullmatch(re.escape(prefix) + r"[A-Za-z]\w*", name):
            yield {"name": name.removeprefix(prefix), "type": shown, "doc": comments[node]}


def is_internal_class(name: str) -> bool:
    node = definitions.get(name)
    if name in EXPORTED or not isinstance(node, ast.ClassDef):
        return False
    return not any(ast.unparse(base) == "TypedDict" for owner in lineage(node) for base in owner.bases)


def describe_class(node: ast.ClassDef) -> Item:
    fields: dict[str, Item] = {}
    methods: dict[str, Item] = {}
    for member in (member for owner in lineage(node) for member in owner.body):
        fields.update((field["name"], field) for field in describe_fields(member))
        if not isinstance(member, FUNCTIONS):
            continue
        method = describe_function(member)
        decorators = " ".join(map(ast.unparse, member.decorator_list))
        if member.name == "__init__":
            for statement in member.body:
                for field in describe_fields(statement, "self."):
                    fields.setdefault(field["name"], field)
            # An application cannot call a constructor that requires internal types.
            required = re.findall(r"(?<!\| )\b\w+", ast.unparse(member.args))
            if not any(map(is_internal_class, required)):
                methods[member.name] = method
        elif member.name.startswith("_") or ".setter" in decorators:
            continue
        elif "property" not in decorators:
            methods[member.name] = method
        elif (returns := ast.unparse(member.returns)).endswith("Decorator"):
            methods[member.name] = {**method, "signatures": [f"@{member.name}"]}
        else:
            fields[member.name] = {"name": member.name, "type": returns, "doc": method["doc"]}
    bases = [base for base in map(ast.unparse, node.bases) if not is_internal_class(base.partition("[")[0])]
    return {
        "name": node.name,
        "doc": ast.get_docstring(node) or "",
        "signatures": [f"class {generic_name(node)}({', '.join(bases)})".removesuffix("()")],
        "fields": list(fields.values()),
        "methods": list(methods.values()),
    }


def referenced_types(item: Item) -> Iterator[str]:
    """Yields the type aliases and keyword argument tables that an item's signatures use."""
    for name in re.findall(r"\b[A-Z][a-z]\w*", " ".join([*item.get("signatures", []), item.get("type", "")])):
        if name in definitions and not is_internal_class(name) and not name.endswith("T"):
            yield name
    for member in item.get("fields", []) + item.get("methods", []):
        yield from referenced_types(member)


def add_subpackage(api: dict[str, list[Item]], subpackage: str) -> None:
    """Adds a subpackage's exports under their full names. Its definitions may shadow the package's."""
    folder = PACKAGE.joinpath(*subpackage.split("."))
    for path in sorted(folder.glob("*.py")):
        read_module(path)
    names = exported_names(folder)
    EXPORTED.extend(names)
    for name in names:
        node, full_name = definitions[name], f"sidelog.{subpackage}.{name}"
        if isinstance(node, FUNCTIONS):
            api["functions"].append({**describe_function(node), "name": full_name})
        elif isinstance(node, ast.ClassDef):
            item = describe_class(node)
            fields = [field for field in item["fields"] if not is_internal_class(field["type"])]
            api["types"].append({**item, "name": full_name, "fields": fields})


def main() -> None:
    for path in sorted(PACKAGE.rglob("*.py")):
        if "django" not in path.parts:
            read_module(path)
    api: dict[str, list[Item]] = {"functions": [], "types": []}
    names = list(EXPORTED)
    for name in names:
        node = definitions[name]
        if isinstance(node, FUNCTIONS):
            item = describe_function(node)
        elif isinstance(node, ast.ClassDef):
            item = describe_class(node)
        else:
            item = {"name": name, "doc": comments[node], "signatures": [ast.unparse(node)]}
        api["functions" if isinstance(node, FUNCTIONS) else "types"].append(item)
        names.extend(sorted(set(referenced_types(item)) - set(names)))
    add_subpackage(api, "django")
    add_subpackage(api, "django.outbox")
    print(json.dumps(api))


EXPORTED = exported_names(PACKAGE)
main()

"""The modules of the package must not import each other in a cycle."""

import ast
import graphlib
from collections.abc import Iterator
from importlib.util import resolve_name
from pathlib import Path

import tenure

ROOT = Path(tenure.__file__).parent.parent
MODULES = {
    ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path
    for path in ROOT.glob("tenure/**/*.py")
}


def find_imports(path: Path) -> Iterator[str]:
    """Yields every module that a file imports, including inside functions and under `TYPE_CHECKING`."""
    package = ".".join(path.parent.relative_to(ROOT).parts)
    for node in ast.walk(ast.parse(path.read_bytes())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            source = resolve_name("." * node.level + (node.module or ""), package)
            for alias in node.names:
                submodule = f"{source}.{alias.name}"
                yield submodule if submodule in MODULES else source


def test_no_import_cycles() -> None:
    graph = {name: sorted(MODULES.keys() & find_imports(path)) for name, path in MODULES.items()}
    assert graph["tenure"], "found no imports, so the test would check nothing"
    # This raises `CycleError`, which lists the modules of a cycle.
    graphlib.TopologicalSorter(graph).prepare()

"""Holds a package's files in memory, and packs them into reproducible tar archives."""

import gzip
import io
import tarfile
from dataclasses import dataclass
from pathlib import Path, PurePosixPath


@dataclass(frozen=True)
class File:
    """A file, or a directory if `content` is None."""

    content: bytes | None
    mode: int
    owner: int = 0


class Content(dict[str, File]):
    """Maps paths to files. Paths have no leading slash."""

    def add(self, path: str, content: bytes | None, *, mode: int = 0o644, owner: int = 0) -> Content:
        """Adds a file and returns self."""
        self[path] = File(content, mode, owner)
        return self

    def with_all(self, others: Content) -> Content:
        """Adds all files of `others` and returns self."""
        self.update(others)
        return self

    def under(self, folder: str) -> Content:
        """Returns a copy with every path moved into `folder`."""
        return Content({f"{folder}/{path}": file for path, file in self.items()})

    def within(self, folder: str) -> Content:
        """Returns the files in `folder`, with paths relative to it."""
        return Content({p.removeprefix(f"{folder}/"): f for p, f in self.items() if p.startswith(f"{folder}/")})


def gathered(source: Path, folder: str) -> Content:
    """Reads the files in the directory `source`, and returns them with paths in `folder`."""
    found = Content()
    for path in sorted(source.iterdir()):
        found.add(f"{folder}/{path.name}", path.read_bytes())
    return found


def directories(content: Content) -> Content:
    """Returns a copy with an entry for every parent directory."""
    found = Content(content)
    for path in content:
        for parent in PurePosixPath(path).parents:
            if parent.name and str(parent) not in found:
                found.add(str(parent), None, mode=0o755)
    return found


def tarred(content: Content, epoch: int, *, root: str = "", packed: bool = True) -> bytes:
    """Returns a tar archive, sorted by path. It is compressed with gzip if `packed` is true."""
    held = io.BytesIO()
    with tarfile.open(fileobj=held, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for path, file in sorted(content.items()):
            entry = tarfile.TarInfo(root + path)
            entry.mode, entry.mtime = file.mode, epoch
            entry.uid = entry.gid = file.owner
            if file.content is None:
                entry.type = tarfile.DIRTYPE
                archive.addfile(entry)
            else:
                entry.size = len(file.content)
                archive.addfile(entry, io.BytesIO(file.content))
    return gzip.compress(held.getvalue(), mtime=0) if packed else held.getvalue()

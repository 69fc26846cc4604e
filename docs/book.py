"""A preprocessor for mdBook, which makes the links that leave `docs` work in the book.

The pages link to other files of the repository with relative paths, which a git host can follow. The book has only
the folder `docs`. So the pages in the repository's root become chapters, and a link to any other file becomes text
that names the file. If the variable SOURCE_URL has the address under which a git host shows the repository's files,
such a link leads there instead.
"""

import json
import os
import posixpath
import re
import sys
from pathlib import Path
from typing import Any

ROOT_PAGES = ["CHANGELOG.md", "SECURITY.md", "CONTRIBUTING.md"]

# A block of code matches as a whole, so that nothing in it is taken for a link.
BLOCK_OR_LINK = re.compile(r"^```.*?^```|\[(?P<text>[^\[\]]*)\]\((?P<target>[^)\s]+)\)", re.MULTILINE | re.DOTALL)


def place_in_book(file: str) -> str | None:
    """Returns the path in the book of a file of the repository, if the book has it."""
    if file == "docs/README.md":
        return "index.md"
    if file.startswith("docs/"):
        return file.removeprefix("docs/")
    return file if file in ROOT_PAGES else None


def rewrite_link(match: re.Match[str], page: str) -> str:
    text, target = match["text"], match["target"]
    if target is None or target.startswith("#") or "://" in target:
        return match[0]
    path, separator, anchor = target.partition("#")
    file = posixpath.normpath(posixpath.join(posixpath.dirname(page), path))
    if place := place_in_book(file):
        folder = posixpath.dirname(place_in_book(page) or "") or "."
        return f"[{text}]({posixpath.relpath(place, folder)}{separator}{anchor})"
    if url := os.environ.get("SOURCE_URL"):
        return f"[{text}]({url.rstrip('/')}/{file}{separator}{anchor})"
    if file.endswith(text.strip("`")):
        return f"`{file}`"
    return f"{text} (`{file}`)"


def rewrite_links(content: str, page: str) -> str:
    """`page` is the path of the content in the repository."""
    return BLOCK_OR_LINK.sub(lambda match: rewrite_link(match, page), content)


def rewrite_chapters(items: list[Any]) -> None:
    for item in items:
        if "Chapter" in item:
            chapter = item["Chapter"]
            page = posixpath.join("docs", Path(chapter["source_path"]).as_posix())
            chapter["content"] = rewrite_links(chapter["content"], page)
            rewrite_chapters(chapter["sub_items"])


def root_chapter(root: Path, page: str) -> dict[str, Any]:
    content = rewrite_links((root / page).read_text(encoding="utf-8"), page)
    name = content.splitlines()[0].removeprefix("# ")
    return {"Chapter": {"name": name, "content": content, "path": page, "sub_items": [], "parent_names": []}}


def main() -> None:
    # mdBook first asks with the argument "supports" whether to run this at all. Status 0 means yes.
    if sys.argv[1:2] == ["supports"]:
        return
    _context, book = json.load(sys.stdin.buffer)
    root = Path(__file__).resolve().parents[1]
    # mdBook copies every file below `docs`. Skeletons build in target/labs, unless cargo runs outside their folders.
    for folder in root.glob("docs/labs/*/target"):
        sys.exit(f"the book would get a copy of the build folder {folder}: delete that folder")
    rewrite_chapters(book["items"])
    book["items"] += [root_chapter(root, page) for page in ROOT_PAGES]
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()

"""Splits rustdoc's JSON of a released `kvraft` into the packages that have its modules today.

cargo-semver-checks doesn't follow re-exports between packages. With these baselines, it still
compares each moved item with its release. Usage: split_baseline.py KVRAFT.json FOLDER
"""

import json
import sys
from pathlib import Path

# The first module is the root of the package, and the others are below it.
MOVED = {"kvraft_rsm": ["rsm"], "kvraft_store": ["store", "slots", "handover"]}


def main() -> None:
    text, folder = Path(sys.argv[1]).read_text(), Path(sys.argv[2])
    kvraft = json.loads(text)
    items = kvraft["index"][str(kvraft["root"])]["inner"]["module"]["items"]
    ids = {kvraft["index"][str(item)]["name"]: item for item in items}
    for name, modules in MOVED.items():
        package = json.loads(text)
        package["root"] = ids[modules[0]]
        root = package["index"][str(package["root"])]
        root["name"] = name
        root["inner"]["module"]["is_crate"] = True
        root["inner"]["module"]["items"] += [ids[module] for module in modules[1:]]
        (folder / f"{name}.json").write_text(json.dumps(package))
        for module in modules:
            items.remove(ids[module])
    (folder / "kvraft.json").write_text(json.dumps(kvraft))


if __name__ == "__main__":
    main()

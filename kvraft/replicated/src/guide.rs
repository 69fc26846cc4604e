// A packed crate has only its own folder, so the pages are copies from `docs/embed`, which a test
// compares. The first definition of a link counts, so those in `links.txt` replace the paths of the
// manual's files.
#![doc = concat!(include_str!("../guide/links.txt"), include_str!("../guide/start.txt"))]
#![doc = "
## The rest of the manual

These pages are in the folder `docs` of this package's repository.

| topic | page |
|---|---|
| when to choose another library | `CHOOSING.md` |
| limits | `use/LIMITS.md` |
| metrics and alert rules | `operate/MONITORING.md` |
| the program `kvraft`, and choosing ports | `operate/SERVER.md` |
| adding, replacing and removing servers | `operate/MEMBERS.md` |
| lost and damaged disks, a lost majority | `operate/RECOVERY.md` |
| the web page of a simulated run | `learn/TRACES.md` |
| measurements | `internals/PERFORMANCE.md` |

The repository's `README.md` explains installation, and its `CHANGELOG.md` has the upgrade steps.
The guide to writing a `Service` is the module `guide` of the package `kvraft-server`.
"]

#[doc = concat!(include_str!("../guide/links.txt"), include_str!("../guide/tables.txt"))]
pub mod tables {}

#[doc = concat!(include_str!("../guide/links.txt"), include_str!("../guide/versions.txt"))]
pub mod versions {}

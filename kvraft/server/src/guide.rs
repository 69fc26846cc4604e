// The guide quotes parts of the examples, which can't run as doc tests. `tests/all/guide.rs`
// compares them with their sources.
#![doc = include_str!("../guide/service.txt")]

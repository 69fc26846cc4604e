//! One test for each scenario of the parts 3A, 3B and 3X.

#[expect(unused_imports, reason = "these released paths lead to `kvraft`, and must exist")]
use textbook::{Clerk, Message, Raft, Reply, Request, Server};

lab::kv_tests!(textbook::Lab, "cargo run -p textbook --");
lab::kv_tests_3x!(textbook::Lab, "cargo run -p textbook --");

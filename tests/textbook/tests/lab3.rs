//! One test for each scenario of the parts 3A, 3B and 3X.

lab::kv_tests!(textbook::Lab, "cargo run -p textbook --");
lab::kv_tests_3x!(textbook::Lab, "cargo run -p textbook --");

//! Runs the program on the Go solution in `tests/course`, whose mistakes the variable `MISTAKE`
//! switches on, and on the Raft in Python.

mod causes;
mod command_line;
mod common;
mod course_tests;
mod layouts;
mod protocol;
mod results;
mod rules;
mod variants;
mod verdicts;

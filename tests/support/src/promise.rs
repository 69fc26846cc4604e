//! What a failing test says about the users for whom a promise was broken.

/// Adds an explanation to the output of a test that panics while this value exists.
pub struct Promise(pub &'static str);

impl Drop for Promise {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "\nA promise to users of a released version is broken: {}. See \
                 tests/released/README.md\n",
                self.0
            );
        }
    }
}

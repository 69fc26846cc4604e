//! Random tests that compile fast.

use proptest::prelude::*;
use proptest::test_runner::{TestCaseResult, TestRunner, contextualize_config};
use std::fmt::Debug;

/// Chooses as `prop_oneof!` does, but through boxes: a type for each list of strategies takes long
/// to compile.
#[macro_export]
macro_rules! one_of {
    ($($weight:literal => $strategy:expr),+ $(,)?) => {
        proptest::strategy::Union::new_weighted(vec![$(($weight, $strategy.boxed())),+]).boxed()
    };
    ($($strategy:expr),+ $(,)?) => { $crate::one_of![$(1 => $strategy),+] };
}

/// Defines tests as `proptest!` does, but they share one test runner. `proptest!` compiles one
/// for each test.
#[macro_export]
macro_rules! properties {
    (
        #![proptest_config($config:expr)]
        $($(#[$meta:meta])* fn $name:ident($($argument:pat in $strategy:expr),+ $(,)?) $body:block)*
    ) => {$(
        $(#[$meta])*
        fn $name() {
            let config = ProptestConfig { source_file: Some(file!()), ..$config };
            $crate::properties::check(config, ($($strategy,)+), |($($argument,)+)| {
                $body
                Ok(())
            });
        }
    )*};
    ($($tests:tt)*) => {
        $crate::properties! { #![proptest_config(ProptestConfig::default())] $($tests)* }
    };
}

#[derive(Debug)]
struct Case<T> {
    arguments: T,
    property: fn(T) -> TestCaseResult,
}

/// A [`Case`] with arguments of any type.
trait AnyCase: Debug {
    fn check(self: Box<Self>) -> TestCaseResult;
}

impl<T: Debug> AnyCase for Case<T> {
    fn check(self: Box<Self>) -> TestCaseResult {
        (self.property)(self.arguments)
    }
}

/// Checks a property with random arguments. Panics with the smallest ones for which it fails.
pub fn check<T: Debug + 'static>(
    config: ProptestConfig,
    arguments: impl Strategy<Value = T> + 'static,
    property: fn(T) -> TestCaseResult,
) {
    let case = move |arguments| -> Box<dyn AnyCase> { Box::new(Case { arguments, property }) };
    run(config, &arguments.prop_map(case).boxed());
}

fn run(config: ProptestConfig, cases: &BoxedStrategy<Box<dyn AnyCase>>) {
    // `PROPTEST_CASES` overrides this number.
    let config = ProptestConfig { cases: crate::long::cases(config.cases), ..config };
    let mut runner = TestRunner::new(contextualize_config(config));
    if let Err(failure) = runner.run(cases, AnyCase::check) {
        panic!("{failure}\n{runner}");
    }
}

//! Tests from golden scripts.

/// Defines a test for each golden script in a folder, and the test `$check`, which finds scripts
/// that aren't listed. The calling package must depend on `goldenscript`.
#[macro_export]
macro_rules! scripts {
    ($runner:ty, $folder:literal, $check:ident: $($name:ident)*) => {
        $(
            #[test]
            fn $name() -> std::io::Result<()> {
                let path = concat!($folder, "/", stringify!($name), ".txt");
                goldenscript::run(&mut <$runner>::default(), path)
            }
        )*

        #[test]
        fn $check() -> std::io::Result<()> {
            let listed = [$(concat!(stringify!($name), ".txt")),*];
            for file in std::fs::read_dir($folder)? {
                let name = file?.file_name().into_string().expect("a name in Unicode");
                assert!(listed.contains(&name.as_str()), "{name} is not listed");
            }
            Ok(())
        }
    };
}

mod fuzz;
mod runaways;

use std::panic::{AssertUnwindSafe, catch_unwind};

use labgob::Bytes;

use super::{Commands, Interpreter, MAX_COMPILED, Name, Stop, source::MAX_SCRIPT};

/// A store whose time is a number of checks.
struct Store {
    checks_left: usize,
    commands: Vec<Vec<Bytes>>,
    is_read_only: bool,
}

impl Store {
    fn new(checks_left: usize) -> Self {
        Self { checks_left, commands: Vec::new(), is_read_only: false }
    }

    fn eval(
        &mut self,
        lua: &mut Interpreter,
        text: &str,
        arguments: &[Bytes],
    ) -> Result<String, Stop> {
        let name = compile(lua, text).unwrap();
        let mut reply = Vec::new();
        lua.run(name, &["key".into()], arguments, true, self, &mut reply)?;
        Ok(String::from_utf8_lossy(&reply).replace(str::from_utf8(name.as_bytes()).unwrap(), "SHA"))
    }
}

impl Commands for Store {
    fn call(&mut self, words: &[Bytes], _: bool, reply: &mut Vec<u8>) -> bool {
        self.commands.push(words.to_vec());
        match &*words[0] {
            b"reply" => reply.extend_from_slice(&words[1]),
            b"stop" => return false,
            b"panic" => panic!("planted"),
            _ => reply.extend_from_slice(b"+OK\r\n"),
        }
        true
    }

    fn has_time(&mut self) -> bool {
        self.checks_left = self.checks_left.checked_sub(1).expect("the script was told to end");
        self.checks_left > 0
    }

    fn max_memory(&self) -> usize {
        64 << 20
    }

    fn max_reply(&self) -> usize {
        16 << 20
    }

    fn forbid_writes(&mut self) {
        self.is_read_only = true;
    }
}

fn compile(lua: &mut Interpreter, text: &str) -> Result<Name, String> {
    let name = Name::of(text.as_bytes());
    lua.compile(name, text.as_bytes())?;
    Ok(name)
}

fn eval(lua: &mut Interpreter, text: &str, arguments: &[Bytes]) -> String {
    Store::new(100_000).eval(lua, text, arguments).unwrap_or_else(|stop| panic!("{stop:?}: {text}"))
}

#[test]
fn replies_pass_through_a_script_unchanged() {
    let reply = "*10\r\n+OK\r\n-NO way\r\n:-1\r\n$2\r\n\r\n\r\n#f\r\n,1.5\r\n(12\r\n=5\r\ntxt:a\r\n\
                 %1\r\n:1\r\n*0\r\n~1\r\n:2\r\n";
    let text = "redis.setresp(3) return redis.call('reply', ARGV[1])";
    assert_eq!(eval(&mut Interpreter::default(), text, &[reply.into()]), reply);
}

#[test]
fn commands_get_exact_numbers_and_thousands_of_words() {
    let mut store = Store::new(1000);
    let text = "redis.call(KEYS[1], 2^53 - 1, 0.1 + 0.2) redis.call(unpack(ARGV))";
    let words: Vec<_> = (0..7900).map(|number| Bytes::from(&*number.to_string())).collect();
    store.eval(&mut Interpreter::default(), text, &words).unwrap();
    let first = ["key", "9007199254740991", "0.30000000000000004"].map(Bytes::from);
    assert_eq!(store.commands, [first.to_vec(), words]);
}

#[test]
fn errors_name_their_line() {
    for (text, message) in [
        ("\nreturn redis.call('reply', '-NO way\\r\\n')", "NO way"),
        ("#!lua\nerror('a\\nb')", "ERR user_script:2: a b"),
        ("\nerror({})", "ERR unknown error"),
    ] {
        let expected = format!("-{message} script: SHA, on @user_script:2.\r\n");
        assert_eq!(eval(&mut Interpreter::default(), text, &[]), expected);
    }
}

#[test]
fn scripts_that_run_once_do_not_pile_up() {
    let mut lua = Interpreter::default();
    for number in 0..MAX_COMPILED {
        compile(&mut lua, &format!("return {number}")).unwrap();
    }
    assert_eq!(eval(&mut lua, "return -1", &[]), ":-1\r\n");
    assert_eq!(lua.compiled.len(), 1);
}

#[test]
fn the_shebang_is_checked() {
    let mut lua = Interpreter::default();
    for (flags, is_read_only) in [("", false), ("allow-oom", false), ("no-cluster,no-writes", true)]
    {
        let mut store = Store::new(10);
        store.eval(&mut lua, &format!("#!lua flags={flags}\nreturn"), &[]).unwrap();
        assert_eq!(store.is_read_only, is_read_only);
    }
    for text in ["#!lua", "#!sh\n", "#!lua name=a\n", "#!lua flags=a\n", "#!lua '\n"] {
        assert!(compile(&mut lua, text).unwrap_err().contains("shebang"));
    }
}

#[test]
fn a_script_does_not_change_the_next() {
    let mut lua = Interpreter::default();
    let probe = "return {('ab'):sub(2), redis.call('a'), cjson.encode(1.25), true, #redis, #KEYS}";
    let expected = eval(&mut lua, probe, &[]);
    for text in [
        "redis = nil",
        "redis.call = type",
        "rawset(redis, 'call', type)",
        "rawget(_G, 'redis').call = type",
        "setmetatable(redis, nil)",
        "table.insert(redis, 1)",
        "getmetatable('').__index.sub = type",
        "getmetatable(redis).__index.call = type",
        "cjson.encode_number_precision(1)",
        "redis.setresp(3)",
        "KEYS[2] = 1",
    ] {
        eval(&mut lua, text, &[]);
        assert_eq!(eval(&mut lua, probe, &[]), expected, "{text}");
    }
    let absent =
        "load loadstring loadfile dofile getfenv setfenv newproxy collectgarbage coroutine";
    for name in absent.split(' ') {
        assert!(eval(&mut lua, &format!("return {name}"), &[]).contains("nonexistent"));
    }
    let random = "local number = math.random(2^30) math.randomseed(1) return number";
    let [_, second, third] = [(); 3].map(|()| eval(&mut lua, random, &[]));
    assert_ne!(second, third);
}

#[test]
fn a_panic_reaches_the_caller() {
    let mut lua = Interpreter::default();
    let text = "pcall(redis.pcall, ARGV[1]) return 1";
    let result = catch_unwind(AssertUnwindSafe(|| eval(&mut lua, text, &["panic".into()])));
    assert_eq!(result.unwrap_err().downcast_ref(), Some(&"planted"));
    lua.reset();
    assert_eq!(eval(&mut lua, text, &["a".into()]), ":1\r\n");
}

#[test]
fn dangerous_texts_are_refused() {
    for (text, problem) in [
        (" ".repeat(MAX_SCRIPT + 1), "262145 bytes"),
        (format!("return a{}", " or a".repeat(50_000)), "50000 branches"),
        (format!("return {}", "(".repeat(1000)), "too many syntax levels"),
        ("\x1bLua".into(), "binary chunk"),
    ] {
        let error = compile(&mut Interpreter::default(), &text).unwrap_err();
        assert!(error.contains(problem), "{error}");
    }
}

//! Scripts that would hang or crash a server without the limits.

use super::{Interpreter, Stop, Store, eval};
use std::assert_matches;

const TOOLS: &str = "
    local function spin() while true do end end
    local function big(text) return text:rep(2^20) end
    local function copies(value) local t = {} for i = 1, 7000 do t[i] = value end return t end
    local function shared(t) for i = 1, 15 do t = {t, t, t, t, t, t, t, t} end return t end
";

/// Checks that each line ends for the given reason, and leaves the interpreter usable.
fn assert_stops(stop: Stop, checks: usize, lines: &str) {
    let mut lua = Interpreter::default();
    for line in lines.lines() {
        let text = format!("{TOOLS} return select(2, pcall(function() {line} end))");
        assert_eq!(Store::new(checks).eval(&mut lua, &text, &[]), Err(stop), "{line}");
        assert_eq!(eval(&mut lua, "return 1", &[]), ":1\r\n");
    }
}

#[test]
fn the_end_cannot_be_caught() {
    let lines = "spin()
        while true do pcall(spin) end
        while true do xpcall(spin, spin) end
        while true do xpcall(error, spin) end
        while true do pcall(string.gsub, 'a', 'a', spin) end
        while true do pcall(table.sort, {1, 2}, spin) end
        error(setmetatable({}, {__index = spin}))
        local function f() while true do pcall(f) end end f()
        local function f() while true do xpcall(f, f) end end f()";
    assert_stops(Stop::ByStore, 300, lines);
    let mut store = Store::new(300);
    let text = "pcall(redis.pcall, 'stop') redis.call('late')";
    assert_eq!(store.eval(&mut Interpreter::default(), text, &[]), Err(Stop::ByStore));
    assert_eq!(store.commands.len(), 1);
}

#[test]
fn library_functions_check_the_time() {
    let lines = "string.find(('a'):rep(40), ('a*'):rep(20) .. 'b')
        string.match(big('a'), '.-b')
        string.gmatch(('('):rep(2^14), '%b()')()
        string.find(big('a'), '[' .. ('b'):rep(2^13) .. ']')
        string.find(('a'):rep(2^16), '(a*)%1b')
        string.gsub(big('a'), '', big('%0'))
        string.gsub(big('a'), '.', type)
        table.insert({}, -2^31, 1)
        table.sort(copies(big('a')))
        table.sort(copies(1), function() end)
        table.foreach(copies(big(' ') .. 1), math.randomseed)
        math.max(unpack(copies(big(' ') .. 1)))
        bit.bor(unpack(copies(big(' ') .. 1)))
        cjson.encode(shared({}))
        cjson.encode_sparse_array(false, 0) cjson.encode({[2^30] = 1})
        cjson.decode('[' .. big('1,'))
        cmsgpack.pack(shared({}))
        cmsgpack.unpack('\\221' .. big('\\1'))
        struct.size(big(' '))
        return shared({})";
    assert_stops(Stop::ByStore, 300, lines);
}

#[test]
fn a_small_table_with_a_huge_length_is_interrupted() {
    let fields: Vec<_> = (0..30).map(|power| format!("[2^{power}] = 1")).collect();
    for work in ["insert(t, 1, 1)", "remove(t, 1)", "foreachi(t, redis.debug)"] {
        assert_stops(
            Stop::ByStore,
            300,
            &format!("local t = {{{}}} table.{work}", fields.join(",")),
        );
    }
}

#[test]
#[ignore = "long"]
fn memory_is_limited() {
    let lines = "local s = 'a' while true do s = s .. s end
        xpcall(function() local s = 'a' while true do s = s .. s end end, spin)
        table.concat(copies(big('a')))
        string.format(('%d'):rep(7000), unpack(copies(big(' ') .. 1)))
        string.char(unpack(copies(big(' ') .. 1)))
        string.gsub(big('a'), '.', {a = big('b')})
        local s = big('aaaa') local function f() \
            ('ab'):gsub('.', function(c) return c == 'a' and s or f() end) end f()
        redis.call(unpack(copies(big('a'))))
        cjson.encode(copies(big('a')))
        cmsgpack.pack(copies(big('a')))
        struct.pack(('s'):rep(7000), unpack(copies(big('a'))))";
    assert_stops(Stop::Memory, 10_000, lines);
    assert_stops(Stop::Memory, 1_000_000, "cmsgpack.unpack('\\221' .. big('\\144\\144'))");
    let doubles_at_last = r"cmsgpack.unpack('\221\0\32\0\1\1' .. big('\1\1'))";
    assert_stops(Stop::Memory, 1_000_000, doubles_at_last);
}

#[test]
fn a_huge_string_or_reply_stops_the_script() {
    assert_stops(Stop::Memory, 10_000, "string.rep('a', 2^31 - 1)");
    assert_stops(Stop::Reply, 10_000, "return copies(big('a'))");
}

#[test]
#[ignore = "long"]
fn large_but_finite_work_succeeds() {
    let mut lua = Interpreter::default();
    for line in [
        "string.rep('', 2^31 - 1)",
        "string.find(big('aa'), big('a') .. 'b', 1, true)",
        "redis.log(0, unpack(copies(big('a'))))",
        "local t, s = {}, big('a') for i = 1, 200 do t[i % 45] = s .. i end",
        "local t, s = {}, big('b') for i = 1, 55 do t[i] = s .. i end",
        "local t = {} for i = 1, 9000 do t[i] = string.gmatch(i, '.') end",
    ] {
        assert_eq!(eval(&mut lua, &format!("{TOOLS} {line}"), &[]), "_\r\n", "{line}");
    }
}

#[test]
fn depth_is_limited() {
    let mut lua = Interpreter::default();
    for (text, problem) in [
        ("string.find(('a'):rep(3e5), ('a?'):rep(3e5))", "too complex"),
        ("local t = {} t[1] = t cjson.encode(t)", "excessive nesting (1001)"),
        ("local t = {} t.a = t cjson.encode(t)", "excessive nesting (1001)"),
        ("cjson.decode(('['):rep(1e5))", "too many nested"),
        ("cmsgpack.unpack(('\\145'):rep(1e5))", "stack overflow"),
        ("cmsgpack.unpack(('\\161a'):rep(1e5))", "stack overflow"),
        ("struct.unpack(('b'):rep(1e5), ('b'):rep(1e5))", "stack overflow"),
        ("return select(2, pcall(unpack, {}, 1, 7901))", "too many results"),
        ("unpack({}, -2^31, 2^31 - 1)", "too many results"),
        ("local function f() f() end f()", "stack overflow"),
        ("local function f() string.gsub('a', 'a', f) end f()", "stack overflow"),
        ("local function f() table.sort({1, 2}, f) end f()", "stack overflow"),
    ] {
        let reply = eval(&mut lua, text, &[]);
        assert!(reply.contains(problem), "{text}: {reply}");
    }
    for text in [
        "unpack({}, 1, 7901)",
        "local t = {} t.map = t return t",
        "local t = {} t[1] = t t[2] = t return t",
    ] {
        let result = Store::new(100_000).eval(&mut lua, text, &[]);
        assert_matches!(result, Err(Stop::Fixed(_)), "{text}");
    }
    // The sizes of the stack frames decide which limit ends these.
    for text in [
        "cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e6))",
        "cjson.encode_max_depth(1e9) local t = {} t.a = t cjson.encode(t)",
    ] {
        match Store::new(100_000).eval(&mut lua, text, &[]) {
            Ok(reply) => assert!(reply.contains("stack overflow"), "{reply}"),
            Err(stop) => assert_eq!(stop, Stop::Memory),
        }
    }
}

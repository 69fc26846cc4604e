//! Random input for the parsers. `PROPTEST_CASES` sets the number of cases.

use std::cell::RefCell;

use mlua::Lua;
use proptest::{collection::vec, prelude::*, sample::select};

use super::{Bytes, Interpreter, eval};

thread_local! {
    static LUA: RefCell<Interpreter> = RefCell::default();
}

fn run(text: &str, arguments: &[&[u8]]) -> String {
    let arguments: Vec<_> = arguments.iter().copied().map(Bytes::from).collect();
    LUA.with_borrow_mut(|lua| eval(lua, text, &arguments))
}

/// Joins fewer than `most` of the pieces between the bars.
fn joined(pieces: &'static str, most: usize) -> impl Strategy<Value = String> {
    vec(select(pieces.split('|').collect::<Vec<_>>()), 0..most).prop_map(|chosen| chosen.concat())
}

const MATCH: &str = "
    local text, pattern, out = ARGV[1], ARGV[2], ''
    local function note(...)
        for at = 1, select('#', ...) do out = out .. ',' .. tostring((select(at, ...))) end
    end
    note(pcall(string.find, text, pattern))
    note(pcall(string.match, text, pattern, -3))
    note(pcall(string.gsub, text, pattern, '<%0%1>'))
    note(pcall(string.gsub, text, pattern, note))
    local step = text:gmatch(pattern)
    for _ = 1, 3 do
        local ok, first, second = pcall(step)
        note(first, second)
        if not ok then break end
    end
    return out";

/// Checks that input is either refused with a message, or gives a value that survives a round trip.
const ROUND_TRIP: &str = "
    local function same(a, b)
        if type(a) ~= 'table' then return a == b or a ~= a or tostring(a) == tostring(b) end
        for key, value in pairs(a) do
            if type(key) ~= 'table' and not same(value, b[key]) then return false end
        end
        return true
    end
    cjson.encode_invalid_numbers(true)
    local decode, encode = _G[ARGV[1]][ARGV[2]], _G[ARGV[1]][ARGV[3]]
    local ok, value = pcall(decode, ARGV[4])
    if ok then return same(value, decode(encode(value))) end
    return type(value) == 'string'";

proptest! {
    #[test]
    fn patterns_match_as_in_lua(
        text in joined("a|a|b|1| |(|)|]|\0", 10),
        pattern in joined(
            "a|b|.|%a|%S|%z|*|+|-|?|(|)|(.)|(a*)|%1|[|]|[^a]|[a-c]|^|$|%|%b()|%f[a]",
            7,
        ),
    ) {
        let lua = Lua::new();
        lua.globals().set("ARGV", [&*text, &*pattern]).unwrap();
        let expected: String = lua.load(MATCH).eval().unwrap();
        let reply = run(MATCH, &[text.as_bytes(), pattern.as_bytes()]);
        prop_assert_eq!(reply, format!("${}\r\n{expected}\r\n", expected.len()));
    }

    #[test]
    fn json_is_refused_or_survives(
        frame in select(&["@", "[@]", "\"@\"", "{\"a\":[@,{}]}"][..]),
        text in joined(r#"[|]|{|}|,|:|"|"a"|\|\n|\u|\ud83d|\ude00|é|1|25|0x|.|e|-|inf|null| "#, 5),
    ) {
        let text = frame.replace('@', &text);
        let reply = run(ROUND_TRIP, &[b"cjson", b"decode", b"encode", text.as_bytes()]);
        prop_assert_eq!(reply, ":1\r\n");
    }

    #[test]
    fn msgpack_is_refused_or_survives(
        bytes in vec(
            prop_oneof![any::<u8>(), 0..3_u8, 0x80..0x83_u8, 0x90..0x93_u8, 0xc0..0xe0_u8],
            0..14,
        ),
    ) {
        prop_assert_eq!(run(ROUND_TRIP, &[b"cmsgpack", b"unpack", b"pack", &bytes]), ":1\r\n");
    }

    #[test]
    fn struct_packs_what_it_unpacks(
        format in joined("b|H|l|i|I|f|d|c|s|x|<|>|!| |0|3|4|99999", 7),
        data in vec(prop_oneof![any::<u8>(), 0..3_u8], 0..40),
    ) {
        let text = "
            pcall(struct.unpack, ARGV[1], ARGV[2], #ARGV[2] - 5)
            local values = {pcall(struct.unpack, ARGV[1], ARGV[2])}
            local is_fixed, size = pcall(struct.size, ARGV[1])
            if not is_fixed then return true end
            if not values[1] then return size > #ARGV[2] end
            return values[#values] == size + 1
                and #struct.pack(ARGV[1], unpack(values, 2)) == size";
        prop_assert_eq!(run(text, &[format.as_bytes(), &data]), ":1\r\n");
    }
}

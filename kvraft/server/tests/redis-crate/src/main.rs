//! Uses a cluster of three servers with the crate `redis`. `clients.py` starts them and passes the port
//! of the first.

use redis::{Client, Commands, Connection, RedisResult};

fn main() -> RedisResult<()> {
    let port: u16 = std::env::args().nth(1).and_then(|it| it.parse().ok()).expect("a port");
    let connect = |server: u16| -> RedisResult<Connection> {
        Client::open(format!("redis://127.0.0.1:{}", port + server))?.get_connection()
    };
    let (mut one, mut two, mut three) = (connect(0)?, connect(1)?, connect(2)?);

    let () = one.set("crate", b"\x00\r\n\xff")?;
    let length: usize = two.append("crate", "a")?;
    assert_eq!(length, 5);
    let value: Vec<u8> = three.get("crate")?;
    assert_eq!(value, b"\x00\r\n\xffa");
    let missing: Option<String> = three.get("no such key")?;
    assert_eq!(missing, None);

    let answers: (i64, i64) =
        redis::pipe().atomic().incr("number", 2).incr("number", 3).query(&mut one)?;
    assert_eq!(answers, (2, 5));
    let answers: (String, Vec<String>) =
        redis::pipe().set("a", "1").ignore().get("a").mget(&["a", "number"]).query(&mut two)?;
    assert_eq!(answers, ("1".into(), vec!["1".into(), "5".into()]));
    let keys: Vec<String> = one.scan_match("n*")?.collect::<RedisResult<_>>()?;
    assert_eq!(keys, ["number"]);
    let deleted: usize = three.del(&["a", "crate", "number"])?;
    assert_eq!(deleted, 3);
    let error = redis::cmd("GEOPOS").arg("a").exec(&mut one).unwrap_err();
    assert!(error.to_string().contains("unknown command"), "{error}");
    Ok(())
}

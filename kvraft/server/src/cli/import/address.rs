//! The address of the source. No error repeats it, because it may contain a password.

const FORMS: &str = "write HOST:PORT or redis://USER:PASSWORD@HOST:PORT/DATABASE";

#[derive(Debug)]
pub struct Address {
    /// The host and the port.
    pub server: String,
    /// Empty if there is none, as is the password.
    pub user: Vec<u8>,
    pub password: Vec<u8>,
    pub database: Option<u32>,
    pub has_tls: bool,
}

impl Address {
    pub fn parse(text: &str) -> Result<Self, String> {
        let (scheme, rest) = text.trim().split_once("://").unwrap_or(("redis", text.trim()));
        let has_tls = match &*scheme.to_ascii_lowercase() {
            "redis" | "valkey" => false,
            "rediss" | "valkeys" => true,
            _ => return Err(format!("the source has an unknown scheme: {FORMS}")),
        };
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        // For `redis-cli` too, a single word is the password.
        let (user, password) = login.split_once(':').unwrap_or(("", login));
        if rest.contains('?') || login.contains("password=") {
            return Err(format!("the source can't have options: {FORMS}"));
        }
        let (server, database) = rest.split_once('/').unwrap_or((rest, ""));
        let database = Some(database.trim_end_matches('/')).filter(|it| !it.is_empty());
        let with_port = server.rsplit_once(':').filter(|_| !server.ends_with(']'));
        let (host, port) = with_port.unwrap_or((server, "6379"));
        let invalid = |part| format!("the source has an invalid {part}: {FORMS}");
        let signs: &[u8] = if host.starts_with('[') { b"[]:.%" } else { b".-_" };
        let is_name = host.bytes().all(|it| it.is_ascii_alphanumeric() || signs.contains(&it));
        if !is_name || host.bytes().all(|it| it.is_ascii_digit()) {
            return Err(invalid("host"));
        }
        Ok(Self {
            server: format!("{host}:{}", port.parse::<u16>().map_err(|_| invalid("port"))?),
            user: unescape(user),
            password: unescape(password),
            database: database.map(str::parse).transpose().map_err(|_| invalid("database"))?,
            has_tls,
        })
    }
}

/// Replaces escapes such as `%40`. Any other `%` stays.
fn unescape(text: &str) -> Vec<u8> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let digits = part.get(..2).filter(|it| !it.starts_with('+'));
        let byte = digits.and_then(|it| u8::from_str_radix(it, 16).ok());
        bytes.push(byte.unwrap_or(b'%'));
        bytes.extend(part.bytes().skip(if byte.is_some() { 2 } else { 0 }));
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_type_them() {
        for (text, expected) in [
            (" host ", "host:6379   None"),
            ("[::1]/2/", "[::1]:6379   Some(2)"),
            ("REDIS://secret@[::1]:7/", "[::1]:7  secret None"),
            ("redis://m%65:a%40@:/?%@host:7/0", "host:7 me a@@:/?% Some(0)"),
        ] {
            let Address { server, user, password, database, .. } = Address::parse(text).unwrap();
            let (user, password) = (user.escape_ascii(), password.escape_ascii());
            assert_eq!(format!("{server} {user} {password} {database:?}"), expected);
        }
        for text in [
            "",
            "6379",
            "me:secret",
            "host/x",
            "host?db=1",
            "https://secret@host",
            "unix:///a",
            "host,key=secret",
            "host?password=a@secret",
        ] {
            assert!(!Address::parse(text).unwrap_err().contains("secret"));
        }
    }
}

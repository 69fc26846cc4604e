//! The text of an address.

/// Splits the text of an address such as `db1:7001`.
pub fn host_and_port(text: &str) -> Result<(&str, u16), String> {
    let is_host = |host: &str| {
        !host.is_empty() && host.chars().all(|it| it.is_alphanumeric() || "-_.:[]%".contains(it))
    };
    let split = text.rsplit_once(':').filter(|(host, _)| is_host(host));
    split
        .and_then(|(host, port)| Some((host, port.parse().ok()?)))
        .ok_or_else(|| format!("'{text}' is not a host and port, such as db1:7001"))
}

//! Clients that speak RESP (kvraft and Redis) or gRPC (etcd).

use bytes::{BufMut, Bytes, BytesMut};
use h2::client::SendRequest;
use std::error::Error;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const VALUE: [u8; 100] = [b'v'; 100];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Put,
    Get,
    /// `LPUSH` to one list, which etcd lacks.
    Push,
}

/// A connection that does one call at a time.
pub enum Client {
    Resp(BufReader<TcpStream>),
    Grpc(SendRequest<Bytes>),
}

impl Client {
    pub async fn connect(port: u16, is_grpc: bool) -> Result<Self, Box<dyn Error>> {
        let socket = TcpStream::connect(("127.0.0.1", port)).await?;
        socket.set_nodelay(true)?;
        if !is_grpc {
            return Ok(Self::Resp(BufReader::new(socket)));
        }
        let (requests, connection) = h2::client::handshake(socket).await?;
        tokio::task::spawn_local(connection);
        Ok(Self::Grpc(requests))
    }

    /// Reads or writes some keys, and waits for all answers. With RESP the requests are sent
    /// together, with gRPC one after the other.
    pub async fn call(&mut self, operation: Operation, keys: &[u64]) -> Result<(), Box<dyn Error>> {
        match self {
            Self::Resp(socket) => {
                let mut requests = Vec::with_capacity(160 * keys.len());
                for key in keys {
                    let key = format!("{key:016}");
                    match operation {
                        Operation::Put => {
                            write_resp(&mut requests, &[b"SET", key.as_bytes(), &VALUE])
                        }
                        Operation::Get => write_resp(&mut requests, &[b"GET", key.as_bytes()]),
                        Operation::Push => write_resp(&mut requests, &[b"LPUSH", b"list", &VALUE]),
                    }
                }
                socket.get_mut().write_all(&requests).await?;
                for _ in keys {
                    read_resp(socket).await?;
                }
            }
            Self::Grpc(requests) => {
                for &key in keys {
                    call_grpc(requests, operation, key).await?;
                }
            }
        }
        Ok(())
    }

    /// Writes keys of 13 bytes with values of 16.
    pub async fn put_small(&mut self, keys: &[u64]) -> Result<(), Box<dyn Error>> {
        let Self::Resp(socket) = self else { return Err("this needs the Redis protocol".into()) };
        let mut requests = Vec::new();
        for key in keys {
            write_resp(&mut requests, &[b"SET", format!("key:{key:09}").as_bytes(), &VALUE[..16]]);
        }
        socket.get_mut().write_all(&requests).await?;
        for _ in keys {
            read_resp(socket).await?;
        }
        Ok(())
    }
}

fn write_resp(output: &mut Vec<u8>, arguments: &[&[u8]]) {
    output.extend_from_slice(format!("*{}\r\n", arguments.len()).as_bytes());
    for argument in arguments {
        output.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
        output.extend_from_slice(argument);
        output.extend_from_slice(b"\r\n");
    }
}

/// Reads an answer to `SET`, `GET` or `LPUSH`. A missing value is an error.
async fn read_resp(socket: &mut BufReader<TcpStream>) -> Result<(), Box<dyn Error>> {
    let mut line = String::new();
    socket.read_line(&mut line).await?;
    if let Some(length) = line.strip_prefix('$').and_then(|length| length.trim().parse().ok()) {
        let mut value = vec![0; length];
        socket.read_exact(&mut value).await?;
        socket.read_exact(&mut [0; 2]).await?;
    } else if line != "+OK\r\n" && !line.starts_with(':') {
        return Err(format!("unexpected answer: {line:?}").into());
    }
    Ok(())
}

async fn call_grpc(
    requests: &SendRequest<Bytes>,
    operation: Operation,
    key: u64,
) -> Result<(), Box<dyn Error>> {
    // `PutRequest` and `RangeRequest` both have the key in field 1. Field 2 is the value to put.
    let mut body = BytesMut::new();
    write_field(&mut body, 1, format!("{key:016}").as_bytes());
    let method = match operation {
        Operation::Put => {
            write_field(&mut body, 2, &VALUE);
            "Put"
        }
        Operation::Get => "Range",
        Operation::Push => return Err("etcd has no lists".into()),
    };
    let mut message = BytesMut::new();
    message.put_u8(0); // not compressed
    message.put_u32(body.len() as u32);
    message.put(body);

    let request = http::Request::post(format!("http://etcd/etcdserverpb.KV/{method}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(())?;
    let (response, mut stream) = requests.clone().ready().await?.send_request(request, false)?;
    stream.send_data(message.freeze(), true)?;
    let (head, mut body) = response.await?.into_parts();
    let mut length = 0;
    while let Some(data) = body.data().await {
        let data = data?;
        length += data.len();
        body.flow_control().release_capacity(data.len())?;
    }
    // An error without a body has its status in the headers.
    let trailers = body.trailers().await?.unwrap_or(head.headers);
    if trailers.get("grpc-status").is_none_or(|status| status != "0") {
        return Err(format!("etcd refused the request: {trailers:?}").into());
    }
    if operation == Operation::Get && length < VALUE.len() {
        return Err("etcd has no value for a key that was written".into());
    }
    Ok(())
}

/// Writes a field of a protobuf message. The length must fit into 7 bits.
fn write_field(output: &mut BytesMut, number: u8, bytes: &[u8]) {
    assert!(bytes.len() < 128);
    output.put_u8(number << 3 | 2);
    output.put_u8(bytes.len() as u8);
    output.put_slice(bytes);
}

//! Appends numbers with redis-rs, for `failover`. The arguments are the Sentinels' ports.

use redis::aio::MultiplexedConnection;
use redis::sentinel::{SentinelClient, SentinelServerType};
use redis::{AsyncTypedCommands, RedisResult};
use std::error::Error;
use std::time::Duration;

/// Appends a number, and returns the connection if that has succeeded.
async fn append(
    client: &mut SentinelClient,
    connection: Option<MultiplexedConnection>,
    number: u64,
) -> RedisResult<MultiplexedConnection> {
    let mut connection = match connection {
        Some(connection) => connection,
        None => client.get_async_connection().await?,
    };
    connection.set_response_timeout(Duration::from_secs(2));
    connection.rpush("redis-rs", number).await?;
    Ok(connection)
}

fn main() -> Result<(), Box<dyn Error>> {
    let sentinels = std::env::args().skip(1).map(|it| format!("redis://127.0.0.1:{it}")).collect();
    let mut client =
        SentinelClient::build(sentinels, "jobs".into(), None, SentinelServerType::Master)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut connection = None;
        for number in 0..u64::MAX {
            match append(&mut client, connection.take(), number).await {
                Ok(used) => {
                    println!("ok {number}");
                    connection = Some(used);
                }
                Err(error) => println!("failed {number}: {error}"),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    Ok(())
}

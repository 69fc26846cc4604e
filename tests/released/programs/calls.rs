//! Calls of `replicated` 0.7.0 that time out, are cancelled and are resumed. The private functions
//! are only type-checked.

use replicated::client::{Error, ErrorKind};
use replicated::{Clerk, Client, Machine};
use std::time::Duration;

/// `address` belongs to an empty store. `freeze` pauses its server, and `thaw` continues it.
pub fn resumed_writes_happen_once(
    address: &str,
    freeze: impl Fn(),
    thaw: impl Fn(),
) -> Result<(), Error> {
    let clerk = Clerk::builder([address]).timeout(Duration::MAX).connect()?;
    clerk.command(["MSET", "late", "a", "cancelled", "a"]).wait()?;

    freeze();
    let mut cancelled = clerk.append("cancelled", "b");
    let mut late = clerk.with_timeout(Duration::from_millis(200)).append("late", "b");
    let timeout = late.wait_mut();
    cancelled.cancel();
    let cancellation = cancelled.wait_mut();
    thaw();
    assert!(timeout.unwrap_err().can_resume());
    assert_eq!(cancellation.unwrap_err().kind(), ErrorKind::Cancelled);

    for (key, mut call) in [("late", late), ("cancelled", cancelled)] {
        let length = loop {
            call.resume();
            match call.wait_mut() {
                Err(error) if error.can_resume() => {}
                result => break result?,
            }
        };
        assert_eq!((length, clerk.get(key).wait()?), (2, Some(b"ab".to_vec())));
        call.resume();
        assert_eq!(call.wait().unwrap_err().kind(), ErrorKind::Invalid);
    }
    Ok(())
}

fn a_clerk_of_one_store(servers: &[String]) -> Result<Clerk, Error> {
    Clerk::builder(servers).store_id(7).connect()
}

async fn a_client_resumes<M: Machine>(client: &Client<M>, op: M::Op) -> Result<M::Reply, Error> {
    let mut call = client.with_timeout(Duration::from_secs(1)).call(op);
    loop {
        match (&mut call).await {
            Err(error) if error.can_resume() => call.resume(),
            result => return result,
        }
    }
}

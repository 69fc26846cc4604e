//! Calls the local cluster that `kvraft` starts when it is run without arguments.

use replicated::Clerk;

fn main() -> Result<(), replicated::client::Error> {
    let clerk = Clerk::connect(["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"])?;
    clerk.put("log", "a").wait()?;
    clerk.append("log", "b").wait()?;
    assert_eq!(clerk.get("log").wait()?, Some(b"ab".to_vec()));
    println!("{:?}", clerk.command(["INCR", "runs"]).wait()?);
    Ok(())
}

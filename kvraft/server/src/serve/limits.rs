//! The options that limit one command, script or transaction.

use super::size;
use kvraft_redis::Limits;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Use the same values on all servers: a command meets those of its server and of the leader.
#[derive(clap::Args, Clone, Copy, Debug)]
#[expect(clippy::struct_field_names, reason = "they are the names of the options")]
pub(crate) struct CommandLimits {
    /// Maximum size of a string, an element or a message, from 8MiB to 256MiB
    #[arg(
        long,
        value_name = "BYTES",
        default_value = "64MiB",
        value_parser = |text: &str| size_in(text, Limits::VALUE_RANGE)
    )]
    max_value: usize,
    /// Maximum size of a command, a script or a transaction, from 16MiB to 1GiB.
    ///
    /// This limits its arguments, what it writes, and the memory of a script. Each argument and
    /// each change counts up to 64 bytes more than its length.
    #[arg(
        long,
        value_name = "BYTES",
        default_value = "512MiB",
        value_parser = |text: &str| size_in(text, Limits::SIZE_RANGE)
    )]
    max_command: usize,
    /// Maximum size of a reply, from 16MiB to 1GiB
    #[arg(
        long,
        value_name = "BYTES",
        default_value = "300MiB",
        value_parser = |text: &str| size_in(text, Limits::SIZE_RANGE)
    )]
    max_reply: usize,
    /// Undo a command or a script that runs longer than this. Other clients wait meanwhile
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = run_time)]
    max_run_time: Duration,
}

impl CommandLimits {
    pub(crate) fn get(self) -> Limits {
        Limits::new(self.max_value, self.max_command, self.max_reply, self.max_run_time)
    }
}

fn size_in(text: &str, range: RangeInclusive<usize>) -> Result<usize, String> {
    size(text, *range.start() as u64..=*range.end() as u64).map(|size| size as usize)
}

fn run_time(text: &str) -> Result<Duration, String> {
    let time = labrpc::parse_time_option(text)?;
    if !(Duration::from_millis(10)..=Duration::from_secs(3600)).contains(&time) {
        return Err(format!("{time:?} is not between 10ms and 3600s"));
    }
    Ok(time)
}

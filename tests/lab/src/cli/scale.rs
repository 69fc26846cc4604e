//! `lab scale`: measures throughput and latency by the number of groups.

use super::arguments::ReadMode;
use super::text::count;
use super::toolkit::{Console, FAILED, Stop, WELL, bad};
use clap::{Args, value_parser};
use harness::{Failure, Outcome};
use kvraft::rsm::Reads;
use scenarios::catalogue::Catalogue;
use scenarios::internal::MeasureServer;
use scenarios::scale::{
    Figures, LATENCY_SHARE, Latencies, Measure, SHARDS, Saturation, Scale, WORTH_DOUBLING,
};
use std::time::Duration;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Numbers of groups to measure the store with; the table has a row for each number
    #[arg(
        value_name = "GROUPS",
        default_values_t = [1_u16, 2, 4, 8, 16],
        value_parser = value_parser!(u16).range(1..=64)
    )]
    groups: Vec<u16>,
    /// The seed of all runs
    #[arg(long, value_name = "N", default_value_t = 0)]
    seed: u64,
    /// Clients per group [default: as many as saturate one group]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=512))]
    clients: Option<u16>,
    #[command(flatten)]
    reads: ReadMode,
}

pub(crate) fn scale(
    catalogue: &Catalogue,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    let Some(measure) = catalogue.scale() else {
        let why =
            "this program has no sharded store to measure; build it with `Catalogue::of_shards`";
        return Err(bad(why.to_string()));
    };
    let scale = Scale { reads: arguments.reads.reads(), ..Scale::new(1) };
    writeln!(
        console.out,
        "{SHARDS} shards, three servers per group, {:?} of work per message, reads {}, {:?} of simulated time \
         per measurement, seed {}",
        scale.service_time,
        match scale.reads {
            Reads::Log => "with a log entry",
            Reads::Index => "by ReadIndex",
        },
        scale.window,
        arguments.seed,
    )?;
    console.out.flush()?;
    let mut outcome = table(measure, scale, arguments, console)?;
    if let (Ok(()), Some(server)) = (&outcome, catalogue.server) {
        outcome = server_table(server, scale, arguments, console)?;
    }
    match outcome {
        Ok(()) => Ok(WELL),
        Err(failure) => {
            writeln!(console.out, "FAILED: {failure}")?;
            Ok(FAILED)
        }
    }
}

fn table(
    measure: Measure,
    scale: Scale,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<Outcome, Stop> {
    let clients_per_group = match arguments.clients {
        Some(clients) => usize::from(clients),
        None => match measure.saturate(scale, arguments.seed) {
            Ok(Saturation { clients, tried }) => {
                let tried = tried.iter().map(|(clients, ops)| format!("{clients}: {ops:.0}"));
                let tried = tried.collect::<Vec<_>>().join(", ");
                let gain = (WORTH_DOUBLING - 1.0) * 100.0;
                writeln!(
                    console.out,
                    "operations per second of one group, by number of clients: {tried}\n\
                     {clients} clients saturate a group: twice as many clients raise its throughput by less than \
                     {gain:.0} %\n",
                )?;
                clients
            }
            Err(failure) => return Ok(Err(on_group(1, failure))),
        },
    };
    writeln!(
        console.out,
        "{:>6} {:>8} {:>8} {:>8} | {:>8} {:>9} {:>8} {:>8}",
        "groups", "clients", "ops/s", "speedup", "clients", "no change", "staying", "moving",
    )?;
    console.out.flush()?;
    let (mut first, ms) = (None, |it: Duration| it.as_secs_f64() * 1e3);
    for &groups in &arguments.groups {
        let scale = Scale { groups: usize::from(groups), clients_per_group, ..scale };
        let Figures { ops_per_second, latencies } = match measure.row(scale, arguments.seed) {
            Ok(figures) => figures,
            Err(failure) => return Ok(Err(on_group(groups, failure))),
        };
        let Latencies { quiet, unaffected, affected } = latencies;
        writeln!(
            console.out,
            "{groups:>6} {:>8} {:>8.0} {:>8.2} | {:>8} {:>9.1} {:>8.1} {:>8.1}",
            scale.clients(),
            ops_per_second,
            ops_per_second / *first.get_or_insert(ops_per_second),
            scale.for_latency().clients(),
            ms(quiet),
            ms(unaffected),
            ms(affected),
        )?;
        console.out.flush()?;
    }
    writeln!(
        console.out,
        "\n\
         Left:  operations per second when the groups are saturated; speedup over the first row.\n\
         Right: the longest latency in ms with 1/{LATENCY_SHARE} of the clients, so that requests don't queue.\n       \
         no change: no group joins\n       \
         staying, moving: a group joins; for the shards that stay in their group, and for those that move",
    )?;
    Ok(Ok(()))
}

/// Prints the throughput of the real server.
fn server_table(
    server: MeasureServer,
    scale: Scale,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<Outcome, Stop> {
    writeln!(
        console.out,
        "\nThe server for Redis clients, with reads by ReadIndex. Each server has clients, which use keys of all groups.\n\
         {:>6} {:>8} {:>8} {:>8}",
        "groups", "clients", "ops/s", "speedup",
    )?;
    let clients_per_group = arguments.clients.map_or(scale.clients_per_group, usize::from);
    let mut first = None;
    for &groups in &arguments.groups {
        let scale = Scale { groups: usize::from(groups), clients_per_group, ..scale };
        let (clients, ops) = match server(scale, arguments.seed) {
            Ok(figures) => figures,
            Err(failure) => return Ok(Err(on_group(groups, failure))),
        };
        let speedup = ops / *first.get_or_insert(ops);
        writeln!(console.out, "{groups:>6} {clients:>8} {ops:>8.0} {speedup:>8.2}")?;
        console.out.flush()?;
    }
    Ok(Ok(()))
}

fn on_group(groups: u16, failure: Failure) -> Failure {
    let facts = format!("with {}: {}", count(groups.into(), "group"), failure.facts);
    Failure { facts, ..failure }
}

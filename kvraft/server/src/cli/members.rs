//! `kvraft add`, `remove`, `shrink` and `lead` change the membership of a cluster while it serves.

use crate::access::Access;
use crate::admin::client::{number, role};
use crate::cli::admin::retry;
use crate::cli::advice;
use crate::cli::client::{Addresses, Servers, Timeout, parse_addresses};
use crate::cli::local::folders::{DEFAULT_DATA, NewServer, next_place};
use crate::cli::output::print_line;
use crate::cli::status::Roster;
use crate::serve::words;
use kvraft_engine::is_same_address;
use kvraft_host::Member;
use kvraft_host::operator::client::ClientError;
use kvraft_host::operator::{AdminError, Delay, MembershipClient, Unusable};
use runtime::internal::FolderState;
use std::path::PathBuf;
use std::sync::Arc;

#[derive(clap::Args)]
#[group(skip)]
struct Cluster {
    #[command(flatten)]
    servers: Addresses,
    #[command(flatten)]
    timeout: Timeout,
    #[command(flatten)]
    access: Access,
}

#[derive(clap::Args)]
#[command(mut_arg("cluster", |it| it.requires("address")))]
pub(crate) struct Add {
    /// The address of the new server, for clients. Without it, the cluster that 'kvraft' runs on
    /// this machine gets a server
    #[arg(value_name = "HOST:PORT", requires = "folder")]
    address: Option<String>,
    /// Its data directory, which must be new or empty
    #[arg(value_name = "DIR")]
    folder: Option<PathBuf>,
    /// The data of the cluster on this machine. It names the servers, in place of --cluster
    #[arg(long, value_name = "DIR", default_value = DEFAULT_DATA, conflicts_with = "address")]
    data: PathBuf,
    /// Remove this server, alive or dead, when the new one has caught up. A server at the same
    /// address is replaced in any case
    #[arg(long, value_name = "N")]
    replaces: Option<usize>,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Args)]
pub(crate) struct Chosen {
    /// The number of the server: its place in the first --peers, or what 'kvraft add' has printed
    #[arg(value_name = "N")]
    number: usize,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Args)]
#[command(mut_arg("cluster", |it| it.default_value(None)
    .help("Addresses of the servers to ask, if not those that stay")))]
pub(crate) struct Shrink {
    /// Addresses of all servers that stay. Each must be a voter
    #[arg(value_name = "HOST:PORT,…", value_delimiter = ',', required = true)]
    staying: Vec<String>,
    #[command(flatten)]
    cluster: Cluster,
}

impl Cluster {
    fn client(&self) -> Result<MembershipClient, String> {
        self.configure(MembershipClient::new(self.servers.list()))
    }

    /// Repeats a call until one of the named servers answers. The call then waits for a leader.
    fn call<T>(&self, call: impl Fn() -> Result<T, AdminError>) -> Result<T, String> {
        let retry = retry(self.timeout.time);
        let is_removed = |it: &_| matches!(it, Unusable::Client(ClientError::Removed));
        let may_pass = |error: &AdminError| {
            error.unusable_servers().any(|it| !is_removed(it))
                && !error.unusable_servers().any(Unusable::is_refusal)
        };
        loop {
            match call() {
                Err(error) if may_pass(&error) => retry.wait(&advice::admin(&error))?,
                result => return result.map_err(|error| advice::admin(&error)),
            }
        }
    }

    /// Returns the leader's membership. That of another server may lack the latest change.
    fn members_of_leader(&self, client: &MembershipClient) -> Result<Vec<Member>, String> {
        let retry = retry(self.timeout.time);
        loop {
            let addresses = self.call(|| client.members())?.into_iter().map(|it| it.address);
            let states = Servers::new(addresses.collect(), self.access.clone()).states()?;
            let infos = states.into_iter().filter_map(|(server, info)| Some((server, info.ok()?)));
            let leaders = infos.filter(|it| role(&it.1) == "leader");
            if let Some((leader, _)) = leaders.max_by_key(|it| number(&it.1, "term")) {
                // The named servers stay in the list, so that another cluster is noticed.
                let mut client = client.clone();
                client.servers.insert(0, leader);
                return self.call(|| client.members());
            }
            retry.wait(&advice::delay(&Delay::NoLeader))?;
        }
    }

    /// Returns the membership as the leader knows it, if that is one of these members.
    fn roster(&self, members: &[Member]) -> Option<Roster> {
        let voters = members.iter().filter(|it| it.is_voter).map(|it| it.address.clone());
        Roster::of_leader(&Servers::new(voters.collect(), self.access.clone()))
    }

    fn configure(&self, mut client: MembershipClient) -> Result<MembershipClient, String> {
        client.timeout = self.timeout.time;
        client.checks_addresses = true;
        client.certificates.clone_from(&self.access.certificates);
        client.password = self.access.password()?;
        let retry = retry(client.timeout);
        client.on_wait = Arc::new(move |delay| retry.show(&advice::delay(delay)));
        Ok(client)
    }
}

/// Returns the options for TLS and the password, as the user has written them.
fn access_options(Access { certificates, password_file }: &Access) -> String {
    let mut options = String::new();
    for (name, path) in [("certificates", certificates), ("password-file", password_file)] {
        if let Some(path) = path {
            options = format!("{options} --{name} {}", path.display());
        }
    }
    options
}

pub(crate) fn add(Add { address, folder, data, replaces, cluster }: &Add) -> Result<(), String> {
    let is_local = address.is_none();
    let NewServer { cluster: client, address, folder } = match (address, folder) {
        (Some(address), Some(folder)) => NewServer {
            cluster: MembershipClient::new(cluster.servers.list()),
            address: address.clone(),
            folder: folder.clone(),
        },
        _ => next_place(data)?,
    };
    let client = cluster.configure(client)?;
    // A script may run this command before every start.
    if matches!(FolderState::of(&folder), Ok(FolderState::Restored)) && client.members().is_err() {
        return print_line!(
            "{} has a backup, with which a new cluster begins, so no server is added. Start it \
             with --id and --peers.",
            folder.display()
        );
    }
    let added = cluster.call(|| client.add(&address, &folder, *replaces));
    let number = added.map_err(|why| format!("can't add {address}: {why}"))?;
    let (folder, access) = (folder.display(), access_options(&cluster.access));
    print_line!("{folder} is the directory of server {number} at {address}.")?;
    if is_local {
        print_line!("The running 'kvraft' starts it.")?;
    } else {
        print_line!(
            "Start it with 'kvraft serve --data {folder}{access}' and your other options. (A cluster that 'kvraft' runs on one machine starts it for you.)\n\
             No server needs --id and --peers any more."
        )?;
    }
    if replaces.is_none()
        && let Some(roster) = cluster.roster(&client.members().unwrap_or_default())
        && roster.keeps_learner(&address)
    {
        return print_line!(
            "It stays a learner, and can't vote, until you start or remove the voters that are \
             down: {}. 'kvraft status --wait 10m {address}{access}' ends then.",
            roster.show_silent()
        );
    }
    print_line!(
        "It votes as soon as it has caught up: 'kvraft status --wait 10m {address}{access}' ends then."
    )
}

pub(crate) fn remove(Chosen { number, cluster }: &Chosen) -> Result<(), String> {
    let client = cluster.client()?;
    // Afterwards, no server knows the address. If none answers, the removal says why.
    let mut members = client.members().unwrap_or_default();
    let result = cluster.call(|| client.remove(*number));
    result.map_err(|why| format!("can't remove server {number}: {why}"))?;
    let removed = members.iter().find(|it| it.id == *number);
    let place = removed.map_or_default(|it| format!(" at {}", it.address));
    print_line!(
        "Server {number}{place} is removed. Stop it and disable its service, and only then delete \
         its data directory."
    )?;
    members.retain(|it| it.id != *number);
    if let Some(roster) = cluster.roster(&members) {
        print_line!("{}.", roster.show_tolerance())?;
    }
    Ok(())
}

pub(crate) fn shrink(Shrink { staying, cluster }: &Shrink) -> Result<(), String> {
    let (named, mut client) = (words(staying), cluster.client()?);
    parse_addresses(&named.join(" "))?;
    if named.is_empty() {
        return Err("name the servers that stay".into());
    }
    if client.servers.is_empty() {
        client.servers.clone_from(&named);
    }
    let members = cluster.members_of_leader(&client);
    let members = members.map_err(|why| format!("can't ask the cluster for its members: {why}"))?;
    let stays = |member: &Member| named.iter().any(|it| is_at(member, it));
    let (staying, mut leaving): (Vec<_>, Vec<_>) = members.iter().cloned().partition(stays);
    // Otherwise a typing error would remove a server that should stay.
    for address in &named {
        if !staying.iter().any(|member| member.is_voter && is_at(member, address)) {
            let voters = members.iter().filter(|it| it.is_voter).map(|it| it.address.as_str());
            return Err(format!(
                "{address} isn't a voter, so nothing is removed. The voters are {}",
                voters.collect::<Vec<_>>().join(", ")
            ));
        }
    }
    let addresses = members.iter().map(|it| it.address.clone()).collect();
    let servers = Servers::new(addresses, cluster.access.clone());
    let retry = retry(cluster.timeout.time);
    while !leaving.is_empty() {
        let states = servers.states()?;
        let runs = |member: &Member| states.iter().any(|(at, it)| is_at(member, at) && it.is_ok());
        let Some(Member { address, .. }) = staying.iter().find(|member| !runs(member)) else {
            // Dead servers go first, because the majority may need the others until then.
            leaving.sort_by_key(runs);
            break;
        };
        let waited = retry.wait(&format!("{address} is to stay, but doesn't answer"));
        waited.map_err(|why| format!("{why}, so nothing is removed. Start or replace it first"))?;
    }
    for Member { id, address, .. } in &leaving {
        let result = cluster.call(|| client.remove(*id));
        result.map_err(|why| format!("can't remove server {id}: {why}"))?;
        print_line!("Server {id} at {address} is removed. Stop it.")?;
    }
    match cluster.roster(&staying) {
        Some(roster) => print_line!("{}.", roster.show_tolerance()),
        None => print_line!("The cluster has only the named servers."),
    }
}

fn is_at(member: &Member, address: &str) -> bool {
    is_same_address(&member.address, address)
}

pub(crate) fn lead(Chosen { number, cluster }: &Chosen) -> Result<(), String> {
    let client = cluster.client()?;
    let result = cluster.call(|| client.lead(*number));
    result.map_err(|why| format!("can't let server {number} lead: {why}"))?;
    print_line!("Server {number} leads.")
}

//! `kvraft add`, `remove` and `lead` change the servers of a cluster while it serves.

use crate::client::DEFAULT_SERVERS;
use crate::local::folders::{DEFAULT_DATA, next_place};
use crate::output::{print_line, warn};
use kvraft_server::access::Access;
use kvraft_server::serve::words;
use replicated::Admin;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

#[derive(clap::Args)]
struct Cluster {
    /// Addresses of some servers of the cluster. One member that runs is enough
    #[arg(long = "cluster", value_name = "HOST:PORT,…", value_delimiter = ',', default_values = DEFAULT_SERVERS)]
    servers: Vec<String>,
    /// Give up if the change isn't possible within this time
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = labrpc::parse_time_option)]
    wait: Duration,
    #[command(flatten)]
    access: Access,
}

#[derive(clap::Args)]
#[command(mut_arg("servers", |it| it.requires("address")))]
pub struct Add {
    /// The address of the new server, for clients. Without it, the cluster that 'kvraft' runs on this machine gets a server
    #[arg(value_name = "HOST:PORT", requires = "folder")]
    address: Option<String>,
    /// A new or empty folder for its data
    folder: Option<PathBuf>,
    /// The data of the cluster on this machine. It names the servers, in place of --cluster
    #[arg(long, value_name = "FOLDER", default_value = DEFAULT_DATA, conflicts_with = "address")]
    data: PathBuf,
    /// Remove this server, alive or dead, when the new one has caught up. A server at the same address is replaced in any case
    #[arg(long, value_name = "N")]
    replaces: Option<usize>,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Args)]
pub struct Chosen {
    /// The number of the server: its place in the first --peers, or what 'kvraft add' has printed
    #[arg(value_name = "N")]
    number: usize,
    #[command(flatten)]
    cluster: Cluster,
}

impl Cluster {
    fn admin(&self) -> Result<Admin, String> {
        self.configure(Admin::new(words(&self.servers)))
    }

    fn configure(&self, admin: Admin) -> Result<Admin, String> {
        let shown = Mutex::new(String::new());
        let mut admin = admin.timeout(self.wait).on_wait(move |why| {
            if shown.lock().is_ok_and(|mut it| std::mem::replace(&mut *it, why.into()) != why) {
                warn(&format!("waits: {why}"));
            }
        });
        if let Some(folder) = &self.access.certificates {
            admin = admin.certificates(folder);
        }
        Ok(self.access.password()?.into_iter().fold(admin, Admin::password))
    }
}

pub fn add(Add { address, folder, data, replaces, cluster }: &Add) -> Result<(), String> {
    let is_local = address.is_none();
    let (admin, address, folder) = match address.clone().zip(folder.clone()) {
        Some((address, folder)) => (Admin::new(words(&cluster.servers)), address, folder),
        None => next_place(data)?,
    };
    let number = cluster
        .configure(admin)?
        .add(&address, &folder, *replaces)
        .map_err(|why| format!("can't add {address}: {why}"))?;
    let folder = folder.display();
    let Access { certificates, password_file } = &cluster.access;
    let options = [("certificates", certificates), ("password-file", password_file)];
    let access: String = options
        .iter()
        .filter_map(|(name, path)| Some(format!(" --{name} {}", path.as_ref()?.display())))
        .collect();
    print_line!("{folder} is the folder of server {number} at {address}.")?;
    if is_local {
        print_line!("The running 'kvraft' starts it.")?;
    } else {
        print_line!(
            "Start it with 'kvraft serve --data {folder}{access}' and your other options. (A cluster that 'kvraft' runs on one machine starts it for you.)\n\
             No server needs --id and --peers any more."
        )?;
    }
    print_line!(
        "It votes as soon as it has caught up: 'kvraft status --wait 10m {address}{access}' ends then."
    )
}

pub fn remove(Chosen { number, cluster }: &Chosen) -> Result<(), String> {
    cluster
        .admin()?
        .remove(*number)
        .map_err(|why| format!("can't remove server {number}: {why}"))?;
    print_line!(
        "Server {number} is removed. Stop it and disable its service, and only then delete its folder."
    )
}

pub fn lead(Chosen { number, cluster }: &Chosen) -> Result<(), String> {
    cluster
        .admin()?
        .lead(*number)
        .map_err(|why| format!("can't let server {number} lead: {why}"))?;
    print_line!("Server {number} leads.")
}

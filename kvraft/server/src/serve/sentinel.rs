//! The options with which clients fail over.

use super::words;
use kvraft_redis::Driver;
use runtime::Node;
use runtime::internal::{add_side_port, safe_client_count};

#[derive(clap::Args, Debug)]
pub(crate) struct FailoverOptions {
    /// The master names that clients with Sentinel settings ask for. Any other is unknown.
    ///
    /// All of them mean the same keys, so give each application its own database.
    #[arg(
        long,
        value_name = "NAME,…",
        value_delimiter = ',',
        num_args = 1..,
        default_value = "mymaster"
    )]
    master_names: Vec<String>,
    /// Also listen on this port, only as a Sentinel. Some libraries need that, such as redis-rs.
    ///
    /// It has the same hosts, TLS and logins as the port for clients. Redis uses 26379.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub sentinel_port: Option<u16>,
    /// Answer at the Sentinel port without a login. It shows the servers' addresses, but no data
    #[arg(long)]
    sentinel_without_login: bool,
    /// How many clients may be connected to the Sentinel port at a time
    #[arg(long, value_name = "N", default_value_t = 10_000)]
    max_sentinel_clients: usize,
    /// Disconnect clients while this server is cut off, so that they try another one.
    ///
    /// Use this if one DNS name or Kubernetes Service stands for all servers. With Sentinel,
    /// servers do it anyway.
    #[arg(long)]
    disconnect_when_cut_off: bool,
}

impl FailoverOptions {
    /// Checks the options. Returns a function that applies them on the server's thread.
    pub(crate) fn prepare(
        &self,
        node: &mut Node,
    ) -> Result<impl FnOnce(&mut Driver) + use<>, String> {
        let needs_login = !self.sentinel_without_login;
        let mut side_port = None;
        if let Some(port) = self.sentinel_port {
            let setup = add_side_port(node, port, self.max_sentinel_clients);
            side_port = Some((port, setup.map_err(|error| format!("--sentinel-port: {error}"))?));
            if !needs_login {
                log::warn!("port {port} shows the servers' addresses without a login");
            }
        } else if !needs_login {
            return Err("--sentinel-without-login applies only to the Sentinel port: add \
                        --sentinel-port 26379"
                .into());
        }
        let names = words(&self.master_names);
        if names.len() > 1 {
            log::warn!(
                "--master-names: {} share their keys, so give each application its own database",
                names.join(" and ")
            );
        }
        let (max_clients, disconnects) = (safe_client_count(node), self.disconnect_when_cut_off);
        Ok(move |driver: &mut Driver| {
            driver.set_master_names(names);
            driver.redirect_clients_at(max_clients);
            if disconnects {
                driver.disconnect_when_cut_off();
            }
            if let Some((port, setup)) = side_port {
                driver.add_sentinel_port(port, setup, needs_login);
            }
        })
    }
}

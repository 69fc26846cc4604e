//! Shows the trace of a [`World`] as one HTML page: a timeline with all messages, faults, crashes
//! and notes.
//!
//! It works with any protocol. For a [`Simulation`](labrpc::Simulation), add
//! `.on_failure(viewer::page("run.html"))`. With a world of your own, turn the trace on before the
//! run, and write the page after it:
//!
//! ```
//! use labrpc::{Network, Trace, World};
//! # let folder = std::env::temp_dir().join(format!("viewer-{}", std::process::id()));
//! # std::fs::create_dir_all(&folder)?;
//! # let path = folder.join("run.html");
//!
//! let mut world = World::new(1, Network::reliable());
//! world.set_trace(Trace::all());
//! let (a, b) = (world.add(|_| ()), world.add(|_| ()));
//! world.poke(a, |(), cx| cx.send(b, ()));
//! world.run_for(std::time::Duration::from_millis(10));
//!
//! viewer::write_html(&world, &path)?;
//! # assert!(std::fs::read_to_string(&path)?.starts_with("<!doctype html>"));
//! # std::fs::remove_dir_all(folder)?;
//! # Ok::<(), std::io::Error>(())
//! ```
//!
//! The page needs no other files and no network. It shows all texts of the run as text, never as
//! HTML. `docs/learn/TRACES.md` explains how to read it.
//!
//! With `Trace::last`, the page doesn't show faults that began before the kept part. If a node
//! takes several steps at the same time, the page names them all as a message's possible sender.
//!
//! A [`Page`] can also have a title, names for nodes, a failure, the operations of clients, and the
//! logs of replicated servers. The example `shared_register` has clients and a failure
//! (`cargo run -p viewer --example shared_register -- careless`).
//!
//! | | job | file |
//! |---|---|---|
//! | [`Page`] | what the page shows | `page.rs` |
//! | `Data` | the page's JSON: the run as tables, with a column for each field | `data.rs` |
//! | `Kinds` | the kind of each message | `messages.rs` |
//! | `FaultTracker` | when each node was down, paused, slow or cut off | `faults.rs` |
//! | the page itself | draws the run, handles mouse and keys | `page/` |

mod data;
mod faults;
mod messages;
mod page;

pub use page::{Call, Failure, Lane, LogChange, Mark, Page, Role, ServerState};

use labrpc::{Process, World, simulation};
use std::io;
use std::path::Path;

/// Writes the trace of a world as an HTML page. To change the page, for example its title, use a
/// [`Page`].
///
/// # Errors
/// If the file can't be written.
pub fn write_html<P: Process>(world: &World<P>, path: impl AsRef<Path>) -> io::Result<()> {
    Page::of(world).write_html(path)
}

/// Returns the argument for [`on_failure`](labrpc::Simulation::on_failure) that draws the failing
/// run in this file.
///
/// ```
/// # let path = std::env::temp_dir().join(format!("failure-{}.html", std::process::id()));
/// let failure = labrpc::Simulation::new(|world| { world.add(|_| ()); })
///     .always("no node crashes", |world| world.totals().crashes == 0)
///     .on_failure(viewer::page(&path))
///     .run()
///     .unwrap_err();
/// assert!(failure.to_string().ends_with(".html in a browser"));
/// # assert!(std::fs::read_to_string(&path).unwrap().contains("no node crashes"));
/// # std::fs::remove_file(path).unwrap();
/// ```
pub fn page<P: Process>(
    path: impl AsRef<Path>,
) -> impl Fn(&World<P>, &simulation::Failure) -> String + Sync {
    // Tests run in the folder of their package, which may not be the user's.
    let path = std::path::absolute(&path).unwrap_or_else(|_| path.as_ref().into());
    move |world, failure| {
        if let Some(folder) = path.parent() {
            // If this fails, so does writing the page.
            let _ = std::fs::create_dir_all(folder);
        }
        match Page::of_failure(world, failure).write_html(&path) {
            Ok(()) => format!("To see it: open {} in a browser", path.display()),
            Err(error) => error.to_string(),
        }
    }
}

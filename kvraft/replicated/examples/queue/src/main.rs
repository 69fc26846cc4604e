//! Serves the queue over HTTP: `queue ID PEER,PEER,PEER HTTP_PORT`. This starts three servers,
//! gets a request id from the first, adds a job at the second, and takes the job at the third:
//!
//! ```console
//! cargo build && peers=127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
//! for id in 1 2 3; do target/debug/queue $id $peers 800$id & done
//! id=$(curl -s --retry 5 --retry-connrefused -X POST 127.0.0.1:8001/calls | tr -d '"')
//! curl --json '{"Push": {"mail": "hello"}}' 127.0.0.1:8002/calls/$id
//! curl -X POST 127.0.0.1:8003/take
//! ```

use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Json, Router, http::StatusCode};
use queue::{Job, Op, Queue};
use replicated::{Error, Replica, RequestId};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

type Server = State<Replica<Queue>>;
type Answer<T> = Result<Json<T>, (StatusCode, String)>;

fn failed(error: Error) -> (StatusCode, String) {
    match error {
        Error::BadOperation(_) | Error::Forgotten => (StatusCode::BAD_REQUEST, error.to_string()),
        _ => (StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    }
}

/// After status 503, or without an answer, a client repeats this at any server.
async fn call(server: Server, Path(id): Path<RequestId>, op: Json<Op>) -> Answer<Option<Job>> {
    server.call_once(id, op.0).await.map(Json).map_err(failed)
}

/// A long poll: takes a job as soon as there is one.
async fn take(server: Server) -> Answer<Option<Job>> {
    let end = Instant::now() + Duration::from_secs(30);
    let has_job = |queue: &Queue| queue.waiting.front().map(|_| ());
    while timeout_at(end, server.wait_until(has_job)).await.is_ok() {
        // Another worker may be faster.
        if let Some(job) = server.call(Op::Take).await.map_err(failed)? {
            return Ok(Json(Some(job)));
        }
    }
    Ok(Json(None))
}

/// Adds a job each second, on the leader only. Returns when the server has ended.
async fn schedule(server: &Replica<Queue>) {
    while let Ok(term) = server.wait_for_status(|status| status.leading_term).await {
        let job = serde_json::json!({ "report": term });
        while server.call_as_leader(term, Op::Push(job.clone())).await.is_ok() {
            sleep(Duration::from_secs(1)).await;
        }
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, id, peers, port] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: queue ID PEER,PEER,PEER HTTP_PORT".into());
    };
    let server = Replica::builder(id.parse()?, peers.split(',')).start(Queue::default())?;
    let count = |queue: &Queue| queue.waiting.len() + queue.taken.len();
    let app = Router::new()
        .route("/calls", post(async |it: Server| it.request_id().await.map(Json).map_err(failed)))
        .route("/calls/{id}", post(call))
        .route("/take", post(take))
        .route(
            "/count",
            get(async move |it: Server| it.read(count).await.map(Json).map_err(failed)),
        )
        .route("/leader", get(async |it: Server| Json(it.status().leader)))
        .route("/metrics", get(async |it: Server| it.metrics()))
        .with_state(server.clone());
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", port.parse()?)).await?;
    tokio::select! {
        result = axum::serve(listener, app) => result?,
        () = schedule(&server) => {}
    }
    Ok(server.stop()?)
}

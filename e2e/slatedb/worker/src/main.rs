//! The commands of `../worker.py` for the releases of SlateDB that only exist as crates.
//!
//! It takes one JSON command a line on standard input, and answers each on standard output. The
//! argument is the release, `0.18` or `0.19`. The endpoint and its keys come from the environment.
//! With `MIRROR_DIR`, SSTs are read through the crate `stardust-mirror`.

use std::collections::BTreeMap;
use std::sync::Arc;

use object_store::ObjectStore;
use object_store::aws::AmazonS3Builder;
use serde::Deserialize;
use serde_json::{Value, json};
use stardust_mirror::MirrorStore;

// The releases have the same API as far as it is used here, so one file serves both.
#[path = "."]
mod previous {
    use slatedb_previous as slate;
    pub mod database;
}

#[path = "."]
mod current {
    use slatedb as slate;
    pub mod database;
}

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[derive(Deserialize)]
#[serde(tag = "op", rename_all = "snake_case")]
enum Command {
    /// `changes` has settings by their dotted names.
    Open {
        path: String,
        changes: BTreeMap<String, Value>,
    },
    Put {
        from: u64,
        to: u64,
        generation: u64,
        size: usize,
    },
    Flush,
    Scan {
        generation: u64,
        size: usize,
    },
    Shutdown,
    /// Only whole parents are cloned, so the map's values are ignored.
    Clone {
        path: String,
        parents: BTreeMap<String, Value>,
    },
    /// Counts the reads that the crate has answered from the directory.
    LocalReads,
}

fn key(row: u64) -> String {
    format!("key{row:08}")
}

fn value(key: &[u8], generation: u64, size: usize) -> Vec<u8> {
    let pattern = [key, &generation.to_be_bytes()].concat();
    pattern.into_iter().cycle().take(size).collect()
}

#[tokio::main]
async fn main() -> Result<()> {
    let s3 = AmazonS3Builder::from_env().with_bucket_name("upstream");
    let mut store: Arc<dyn ObjectStore> = Arc::new(s3.build()?);
    let mut local = None;
    if let Some(directory) = std::env::var_os("MIRROR_DIR") {
        store = local
            .insert(MirrorStore::open(directory, store).await)
            .clone();
    }
    let is_previous = std::env::args().nth(1).as_deref() == Some("0.18");
    let (mut previous, mut current) = (None, None);
    // SlateDB's tasks run on other threads, so this one may block.
    for line in std::io::stdin().lines() {
        let answer = match serde_json::from_str(&line?)? {
            Command::LocalReads => {
                Ok(json!({ "count": local.as_ref().map(|local| local.stats().local_reads) }))
            }
            command if is_previous => previous::database::run(&mut previous, &store, command).await,
            command => current::database::run(&mut current, &store, command).await,
        };
        let answer = answer.unwrap_or_else(|error| json!({ "error": format!("{error:?}") }));
        println!("{answer}");
    }
    Ok(())
}

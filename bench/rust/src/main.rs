//! SlateDB 0.19 for the benchmarks. It takes one JSON command a line on standard input, and
//! answers each on standard output. Its endpoint and keys come from the environment.

mod database;
mod ranges;

use serde::Deserialize;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};

use database::{Database, Way};
use ranges::Object;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[derive(Deserialize)]
#[serde(tag = "op", rename_all = "snake_case")]
enum Command {
    Open {
        bucket: String,
        root: String,
        way: Way,
        dir: String,
    },
    Load {
        rows: u64,
    },
    Get {
        rows: u64,
        count: u64,
        callers: u64,
    },
    Scan {
        count: u64,
        ahead: Option<usize>,
    },
    Close,
    Store {
        dir: String,
        size: u64,
    },
    Ranges {
        count: u64,
        length: u64,
        callers: u64,
    },
}

#[derive(Default)]
struct Worker {
    database: Option<Database>,
    object: Option<Object>,
}

impl Worker {
    async fn run(&mut self, command: Command) -> Result<()> {
        let database = self.database.as_ref().ok_or("no database is open");
        let object = self.object.as_ref().ok_or("no object is stored");
        match command {
            Command::Open {
                bucket,
                root,
                way,
                dir,
            } => self.database = Some(Database::open(&bucket, &root, way, &dir).await?),
            Command::Load { rows } => database?.load(rows).await?,
            Command::Get {
                rows,
                count,
                callers,
            } => database?.get(rows, count, callers).await?,
            Command::Scan { count, ahead } => database?.scan(count, ahead).await?,
            Command::Close => self.database.take().ok_or("none is open")?.close().await?,
            Command::Store { dir, size } => self.object = Some(Object::store(&dir, size).await?),
            Command::Ranges {
                count,
                length,
                callers,
            } => object?.read(count, length, callers).await?,
        }
        Ok(())
    }
}

/// Returns a number that looks random, the same for the same seed.
fn noise(seed: u64) -> u64 {
    let product = u128::from(seed ^ 0x2545_f491_4f6c_dd1d) * 0x9e37_79b9_7f4a_7c15;
    (product >> 64) as u64 ^ product as u64
}

#[tokio::main]
async fn main() -> Result<()> {
    let mut worker = Worker::default();
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let error = worker.run(serde_json::from_str(&line)?).await.err();
        println!(
            "{}",
            json!({ "error": error.map(|error| error.to_string()) })
        );
    }
    Ok(())
}

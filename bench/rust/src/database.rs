//! A database whose reads are timed. Every row that is read is checked.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use object_store::ObjectStore;
use object_store::aws::AmazonS3Builder;
use serde::Deserialize;
use slatedb::config::{FlushOptions, FlushType, ReadOptions, ScanOptions, Settings};
use slatedb::{Db, SlateDbMirrorPolicy, WriteBatch};
use slatedb_mirror::ObjectStoreMirror;
use stardust_mirror::MirrorStore;
use tokio::task::JoinSet;

use crate::{Result, noise};

/// What stands between SlateDB and its S3 endpoint.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Way {
    Http,
    Crate,
    OwnMirror,
}

pub struct Database {
    db: Arc<Db>,
    local: Option<Arc<MirrorStore>>,
}

/// The gets so far, so that each round asks for other rows.
static GETS: AtomicU64 = AtomicU64::new(0);

/// Returns the 1,000 bytes of a row.
fn value(row: u64) -> Vec<u8> {
    (0..125)
        .flat_map(|word| noise(row * 125 + word).to_le_bytes())
        .collect()
}

fn check(row: u64, found: Option<&[u8]>) -> Result<()> {
    if found != Some(&value(row)) {
        return Err(format!("row {row} is missing or wrong").into());
    }
    Ok(())
}

impl Database {
    pub async fn open(bucket: &str, root: &str, way: Way, dir: &str) -> Result<Self> {
        let s3 = Arc::new(
            AmazonS3Builder::from_env()
                .with_bucket_name(bucket)
                .build()?,
        );
        let mut local = None;
        let store: Arc<dyn ObjectStore> = match way {
            Way::Http => s3,
            Way::Crate => local.insert(MirrorStore::open(dir, s3).await).clone(),
            Way::OwnMirror => {
                let policy = SlateDbMirrorPolicy::builder().build();
                ObjectStoreMirror::builder(dir, s3, policy).build().await?
            }
        };
        let settings = Settings {
            compactor_options: None,
            garbage_collector_options: None,
            l0_max_ssts: 64,
            ..Default::default()
        };
        let db = Db::builder(root, store)
            .with_settings(settings)
            .build()
            .await?;
        Ok(Self {
            db: db.into(),
            local,
        })
    }

    pub async fn load(&self, rows: u64) -> Result<()> {
        for first in (0..rows).step_by(1000) {
            let mut batch = WriteBatch::new();
            for row in first..rows.min(first + 1000) {
                batch.put(row.to_be_bytes(), value(row));
            }
            self.db.write(batch).await?;
        }
        let options = FlushOptions {
            flush_type: FlushType::MemTable,
        };
        Ok(self.db.flush_with_options(options).await?)
    }

    /// Gets random rows. Their data blocks stay out of the block cache, so each get reads the store.
    pub async fn get(&self, rows: u64, count: u64, callers: u64) -> Result<()> {
        let first = GETS.fetch_add(count, Ordering::Relaxed);
        let mut tasks = JoinSet::new();
        for caller in 0..callers {
            let db = self.db.clone();
            tasks.spawn(async move {
                let options = ReadOptions {
                    cache_blocks: false,
                    ..Default::default()
                };
                for turn in (caller..count).step_by(callers as usize) {
                    let row = noise(first + turn) % rows;
                    let found = db.get_with_options(row.to_be_bytes(), &options).await?;
                    check(row, found.as_deref())?;
                }
                Ok(())
            });
        }
        tasks.join_all().await.into_iter().collect()
    }

    pub async fn scan(&self, count: u64, ahead: Option<usize>) -> Result<()> {
        let mut options = ScanOptions::default();
        options.read_ahead_bytes = ahead.unwrap_or(options.read_ahead_bytes);
        let keys = vec![0; 8]..count.to_be_bytes().to_vec();
        let mut rows = self.db.scan_with_options(keys, &options).await?;
        for row in 0..count {
            check(row, rows.next().await?.map(|pair| pair.value).as_deref())?;
        }
        Ok(())
    }

    /// Closes the database. It fails if the crate has left any read to the sidecar.
    pub async fn close(&self) -> Result<()> {
        self.db.close().await?;
        match self.local.as_ref().map(|store| store.stats()) {
            Some(stats) if stats.sidecar_reads > 0 => {
                Err(format!("not all reads were local: {stats:?}").into())
            }
            _ => Ok(()),
        }
    }
}

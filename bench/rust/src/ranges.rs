//! Ranged gets of SlateDB's own mirror, without a database above it.

use std::sync::Arc;

use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{GetOptions, ObjectStoreExt, PutMultipartOptions, PutOptions};
use slatedb_mirror::{MirrorPolicy, MultipartRoute, ObjectStoreMirror, ReadRoute, WriteRoute};
use tokio::task::JoinSet;

use crate::{Result, noise};

const PATH: &str = "db/object";

struct KeepAll;

impl MirrorPolicy for KeepAll {
    fn read_route(&self, _: &Path, _: &GetOptions) -> object_store::Result<ReadRoute> {
        Ok(ReadRoute::Local)
    }

    fn put_route(&self, _: &Path, _: &PutOptions) -> object_store::Result<WriteRoute> {
        Ok(WriteRoute::Mirror)
    }

    fn put_multipart_route(
        &self,
        _: &Path,
        _: &PutMultipartOptions,
    ) -> object_store::Result<MultipartRoute> {
        Ok(MultipartRoute::Mirror)
    }
}

pub struct Object {
    mirror: Arc<ObjectStoreMirror>,
    size: u64,
}

impl Object {
    pub async fn store(dir: &str, size: u64) -> Result<Self> {
        let mirror = ObjectStoreMirror::builder(dir, Arc::new(InMemory::new()), Arc::new(KeepAll))
            .build()
            .await?;
        let bytes: Vec<u8> = (0..size).map(|at| noise(at) as u8).collect();
        mirror.put(&PATH.into(), bytes.into()).await?;
        Ok(Self { mirror, size })
    }

    pub async fn read(&self, count: u64, length: u64, callers: u64) -> Result<()> {
        let places = self.size / length;
        let mut tasks = JoinSet::new();
        for caller in 0..callers {
            let mirror = self.mirror.clone();
            tasks.spawn(async move {
                let path = PATH.into();
                for turn in (caller..count).step_by(callers as usize) {
                    let start = noise(turn) % places * length;
                    mirror.get_range(&path, start..start + length).await?;
                }
                Ok(())
            });
        }
        tasks.join_all().await.into_iter().collect()
    }
}

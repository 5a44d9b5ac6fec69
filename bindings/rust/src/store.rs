//! The `ObjectStore`: which calls are local, and the thread that tidies up.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;
use std::{fmt, thread};

use async_trait::async_trait;
use futures_util::stream::BoxStream;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, RenameOptions, Result,
};

use crate::copies::Copies;
use crate::disk::Disk;
use crate::format::is_compacted_sst;
use crate::reader::{Reader, Stats};
use crate::sidecar::Sidecar;

/// How often removed copies are closed, and how often at most the directory is checked and reads are reported.
const TICK: Duration = Duration::from_secs(5);

/// An [`ObjectStore`] that reads compacted SSTs from a sidecar's directory, and sends all else to
/// the sidecar. It may be used concurrently, on any Tokio runtime with timers. Every error is the
/// sidecar's.
pub struct MirrorStore {
    reader: Arc<Reader>,
    /// Dropping this ends the thread. It comes last, so that it is the thread that closes the files.
    _stop: Sender<()>,
}

impl MirrorStore {
    /// Wraps `sidecar`, a store whose endpoint is a sidecar. `directory` is that sidecar's `--dir`.
    ///
    /// It asks the sidecar for the name of its bucket, and waits up to four seconds for that, and
    /// two for the disk. It does not fail.
    ///
    /// While the directory is absent, unreadable, of a newer format or another
    /// bucket's, reads go to the sidecar. Each cause gets one warning through the crate `log`, or
    /// on standard error if no logger is on.
    ///
    /// # Panics
    ///
    /// If the operating system cannot start a thread.
    pub async fn open(directory: impl Into<PathBuf>, sidecar: Arc<dyn ObjectStore>) -> Arc<Self> {
        let directory = directory.into();
        let directory = std::path::absolute(&directory).unwrap_or(directory);
        let disk = Disk::new();
        let sidecar = Sidecar::new(sidecar, directory.clone(), disk.clone());
        sidecar.check_directory().await;
        let reader = Arc::new(Reader::new(Copies::new(directory, disk), sidecar));
        let (stop, stopped) = mpsc::channel();
        let shared = reader.clone();
        thread::spawn(move || tidy(&shared, &stopped));
        Arc::new(Self {
            reader,
            _stop: stop,
        })
    }

    /// Returns how many reads were local. The sidecar's own counters do not see those.
    pub fn stats(&self) -> Stats {
        self.reader.stats()
    }

    fn sidecar(&self) -> &dyn ObjectStore {
        &self.reader.sidecar.store
    }
}

/// Runs on a thread of its own, since disk space must come back while the runtime is idle too.
fn tidy(reader: &Reader, stopped: &Receiver<()>) {
    while stopped.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
        reader.copies.close_removed();
        reader.sidecar.tick();
    }
}

impl fmt::Display for MirrorStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let directory = self.reader.copies.directory.display();
        write!(f, "MirrorStore({directory}, {})", self.sidecar())
    }
}

impl fmt::Debug for MirrorStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[async_trait]
impl ObjectStore for MirrorStore {
    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        if is_compacted_sst(path) {
            return self.reader.get(path, options).await;
        }
        self.sidecar().get_opts(path, options).await
    }

    async fn put_opts(
        &self,
        path: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.sidecar().put_opts(path, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.sidecar().put_multipart_opts(path, options).await
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.sidecar().delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.sidecar().list(prefix)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.sidecar().list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.sidecar().list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.sidecar().copy_opts(from, to, options).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        self.sidecar().rename_opts(from, to, options).await
    }
}

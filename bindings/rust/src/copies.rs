//! The copies that are kept open, and the threads on which they are read.
//!
//! The async runtime only reads what the page cache has of a file that is open. All else may wait
//! for the disk, and runs on the blocking pool. That includes closing a file: the last close of
//! one that was removed frees its space.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{io, mem};

use lru::LruCache;
use object_store::path::Path;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use crate::copy::{Mode, OpenCopy};
use crate::disk::Disk;
use crate::os;
use crate::reads::Reads;

/// Bounds the files that are kept open, as does a quarter of what the process may open.
const MAX_OPEN: u64 = 512;
/// Bounds the blocks with checksums of their pieces: 48 MiB, for 32 GiB that are read often.
const MAX_PIECED_BLOCKS: usize = 1 << 19;

struct Slot {
    copy: Arc<OpenCopy>,
    /// The reads since the last report. They are counted under the lock that a read takes anyway.
    reads: u32,
}

pub struct Copies {
    pub directory: PathBuf,
    /// No file is opened, read or closed under this lock.
    open: Mutex<LruCache<Path, Slot>>,
    /// The unreported reads of copies that were closed to make room for others.
    reads_of_closed: Mutex<Reads>,
    pub disk: Arc<Disk>,
    memory: Arc<Semaphore>,
}

impl Copies {
    pub fn new(directory: PathBuf, disk: Arc<Disk>) -> Self {
        let most = os::open_file_limit().map_or(MAX_OPEN, |limit| MAX_OPEN.min(limit / 4));
        let most = NonZeroUsize::new(most as usize).unwrap_or(NonZeroUsize::MIN);
        Self {
            directory,
            open: Mutex::new(LruCache::new(most)),
            reads_of_closed: Mutex::default(),
            disk,
            memory: Arc::new(Semaphore::new(MAX_PIECED_BLOCKS)),
        }
    }

    /// Runs `read` on the copy of an SST: without waiting, and if that fails, on the blocking pool.
    /// The error is `TimedOut` if the disk does not answer.
    pub async fn with<T, F>(self: &Arc<Self>, path: &Path, read: F) -> io::Result<T>
    where
        T: Send + 'static,
        F: Fn(&OpenCopy, Mode) -> io::Result<T> + Send + 'static,
    {
        // A task whose reads never wait must still let others run.
        tokio::task::coop::consume_budget().await;
        if let Some(copy) = self.find(path) {
            let result = read(&copy, Mode::Cached);
            if let Some(last) = Arc::into_inner(copy) {
                spawn_blocking(move || drop(last));
            }
            if result.is_ok() {
                return result;
            }
        }
        let copies = self.clone();
        let path = path.clone();
        let reading = move || {
            let copy = copies.find_or_open(&path);
            let result = copy.and_then(|copy| read(&copy, Mode::Waiting));
            result.inspect_err(|_| copies.close(&path))
        };
        self.disk.run(reading).await?
    }

    /// Closes the files that the sidecar has removed or replaced. It waits for the disk.
    pub fn close_removed(&self) {
        let paths: Vec<Path> = self.lock().iter().map(|(path, _)| path.clone()).collect();
        for path in paths {
            let copy = self.lock().peek(&path).map(|slot| slot.copy.clone());
            if copy.is_some_and(|copy| !copy.is_current()) {
                self.close(&path);
            }
        }
    }

    /// Makes the next read of an SST open its copy anew. It does not wait for the disk.
    pub fn forget(&self, path: &Path) {
        let copy = self.lock().pop(path);
        if let Some(copy) = copy {
            spawn_blocking(move || drop(copy));
        }
    }

    /// Returns the reads since the last call.
    pub fn take_reads(&self) -> Reads {
        let mut reads = mem::take(&mut *lock(&self.reads_of_closed));
        for (path, slot) in self.lock().iter_mut() {
            add(&mut reads, path, mem::take(&mut slot.reads));
        }
        reads
    }

    pub fn count(&self) -> usize {
        self.lock().len()
    }

    fn find(&self, path: &Path) -> Option<Arc<OpenCopy>> {
        let mut open = self.lock();
        let slot = open.get_mut(path)?;
        slot.reads = slot.reads.saturating_add(1);
        Some(slot.copy.clone())
    }

    fn find_or_open(&self, path: &Path) -> io::Result<Arc<OpenCopy>> {
        let known = self.lock().peek(path).map(|slot| slot.copy.clone());
        if let Some(copy) = known.filter(|copy| copy.is_current()) {
            return Ok(copy);
        }
        let copy = Arc::new(OpenCopy::open(&self.directory, path, self.memory.clone())?);
        let slot = Slot {
            copy: copy.clone(),
            reads: 1,
        };
        let closed_without_the_lock = self.lock().push(path.clone(), slot);
        if let Some((path, slot)) = closed_without_the_lock {
            add(&mut lock(&self.reads_of_closed), &path, slot.reads);
        }
        Ok(copy)
    }

    fn close(&self, path: &Path) {
        let _closed_without_the_lock = self.lock().pop(path);
    }

    fn lock(&self) -> MutexGuard<'_, LruCache<Path, Slot>> {
        lock(&self.open)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn add(reads: &mut Reads, path: &Path, count: u32) {
    if count > 0 {
        let sum = reads.entry(path.clone()).or_default();
        *sum = sum.saturating_add(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{file_name, tests::meta_of};

    fn write_copy(copies: &Copies, number: usize) -> Path {
        let path = format!("db/compacted/{number:026}.sst").into();
        let name = copies.directory.join(file_name(&path));
        std::fs::write(&name, b"bytes").unwrap();
        std::fs::write(name.with_extension("obj.meta"), meta_of(&path, b"bytes")).unwrap();
        path
    }

    #[tokio::test]
    async fn files_and_checksums_do_not_grow_with_the_ssts() {
        let directory = tempfile::tempdir().unwrap();
        let copies = Arc::new(Copies::new(directory.path().into(), Disk::new()));
        for number in 0..std::env::var_os("STARDUST_LONG").map_or(2_000, |_| 100_000) {
            let path = write_copy(&copies, number);
            let read = copies.with(&path, |copy, mode| copy.read(1..4, mode));
            assert_eq!(read.await.unwrap(), "yte");
        }
        assert!(copies.count() <= 512);
        let reads = copies.take_reads();
        assert!(reads.len() >= 2_000 && reads.values().all(|&count| count == 1));
        assert!(copies.take_reads().is_empty());
        assert_eq!(
            MAX_PIECED_BLOCKS - copies.memory.available_permits(),
            copies.count()
        );
    }

    /// A named pipe stands for a disk that does not answer. The runtime has one thread.
    #[cfg(unix)]
    #[tokio::test]
    async fn a_wait_for_the_disk_does_not_block_the_runtime() {
        let directory = tempfile::tempdir().unwrap();
        let copies = Arc::new(Copies::new(directory.path().into(), Disk::new()));
        let path = write_copy(&copies, 1);
        let pipe = directory.path().join(file_name(&path) + ".meta");
        std::fs::remove_file(&pipe).unwrap();
        assert!(
            std::process::Command::new("mkfifo")
                .arg(&pipe)
                .status()
                .unwrap()
                .success()
        );
        let read = copies.with(&path, |copy, mode| copy.read(0..5, mode));
        let answer = async { std::fs::write(&pipe, meta_of(&path, b"bytes")).unwrap() };
        assert_eq!(tokio::join!(read, answer).0.unwrap(), "bytes");
    }
}

//! The calls that may wait for the disk, and how long anybody waits for them.
//!
//! A system call on a frozen or dead disk cannot be canceled. So each runs on the blocking pool,
//! and its caller gives up after a time. While such a late call runs, the disk is stalled, and new
//! calls fail at once.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// How long a call is waited for. The sidecar waits as long.
const PATIENCE: Duration = Duration::from_secs(2);
/// Bounds the calls that run. Each takes a thread, and may have three files open.
const MAX_CALLS: usize = 32;
/// The cause that a warning names.
pub const STALLED: &str = "its disk does not answer";

pub struct Disk {
    slots: Arc<Semaphore>,
    /// When each running call began, the oldest first.
    running: Mutex<Vec<Instant>>,
}

/// A running call.
struct Call {
    disk: Arc<Disk>,
    began: Instant,
    _slot: OwnedSemaphorePermit,
}

impl Disk {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            slots: Arc::new(Semaphore::new(MAX_CALLS)),
            running: Mutex::default(),
        })
    }

    pub fn is_stalled(&self) -> bool {
        let oldest = self.running().first().copied();
        oldest.is_some_and(|began| began.elapsed() >= PATIENCE)
    }

    /// Runs `work` on the blocking pool. The error is `TimedOut` if the disk is stalled or too slow.
    pub async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        if self.is_stalled() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        let working = async {
            let call = self.begin().await?;
            let thread = spawn_blocking(move || {
                let _call = call;
                work()
            });
            Ok(thread.await?)
        };
        timeout(PATIENCE, working).await?
    }

    async fn begin(self: &Arc<Self>) -> io::Result<Call> {
        let slot = self.slots.clone().acquire_owned().await;
        let slot = slot.map_err(io::Error::other)?;
        let mut running = self.running();
        let began = Instant::now();
        running.push(began);
        Ok(Call {
            disk: self.clone(),
            began,
            _slot: slot,
        })
    }

    fn running(&self) -> MutexGuard<'_, Vec<Instant>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let mut running = self.disk.running();
        let place = running.partition_point(|&began| began < self.began);
        running.remove(place);
    }
}

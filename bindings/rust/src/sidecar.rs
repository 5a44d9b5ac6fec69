//! What a sidecar is asked besides the program's own calls: whether the directory is of its bucket,
//! to look at a copy that could not be read, to replace one whose bytes are wrong, and to count reads.

use std::collections::HashSet;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use object_store::path::Path;
use object_store::{Error, GetOptions, GetResult, ObjectStore, ObjectStoreExt};
use tokio::time::timeout;

use crate::disk::{Disk, STALLED};
use crate::format;
use crate::reads::{self, Reads};

/// The sidecar answers these keys itself; see docs/design/formats-mirror.md.
const IDENTITY_KEY: &str = ".stardust-mirror/identity";
const HEAL_PREFIX: &str = ".stardust-mirror/heal/";
const REFETCH_PREFIX: &str = ".stardust-mirror/refetch/";
/// The timeout for asking the sidecar's identity, or reporting a damaged copy. The store below may retry for minutes.
const PATIENCE: Duration = Duration::from_secs(4);
/// Bounds the copies that are reported between two ticks.
const MAX_REPORTS: usize = 1024;
/// How many ticks a sidecar gets no counts after it has not known their key. It passes such a key on to its bucket.
const TICKS_AFTER_REFUSAL: u32 = 120;

pub struct Sidecar {
    pub store: Arc<dyn ObjectStore>,
    directory: PathBuf,
    disk: Arc<Disk>,
    usable: AtomicBool,
    has_ticked: AtomicBool,
    notes: Mutex<Notes>,
}

#[derive(Default)]
struct Notes {
    /// The sidecar's last answer, which stands while it is down.
    identity: Option<String>,
    /// The causes that have had their warning.
    warned: HashSet<String>,
    /// The copies that were reported since the last tick.
    reported: HashSet<Path>,
    /// The ticks until reads are counted again.
    ticks_without_counts: u32,
}

impl Sidecar {
    pub fn new(store: Arc<dyn ObjectStore>, directory: PathBuf, disk: Arc<Disk>) -> Self {
        Self {
            store,
            directory,
            disk,
            usable: false.into(),
            has_ticked: false.into(),
            notes: Mutex::default(),
        }
    }

    /// Has the next read check the directory and send the counts, and lets copies be reported again.
    pub fn tick(&self) {
        self.has_ticked.store(true, Relaxed);
        let mut notes = self.notes();
        notes.reported.clear();
        notes.ticks_without_counts = notes.ticks_without_counts.saturating_sub(1);
    }

    /// Reports whether the directory passed its last check.
    pub fn directory_is_usable(&self) -> bool {
        self.usable.load(Relaxed)
    }

    /// Returns true once after each tick. The caller then checks the directory, and sends the counts.
    pub fn take_tick(&self) -> bool {
        self.has_ticked.load(Relaxed) && self.has_ticked.swap(false, Relaxed)
    }

    /// Tells the sidecar of local reads. Those that do not arrive are lost, which may cost a copy.
    pub async fn send_counts(&self, reads: &Reads) {
        if self.notes().ticks_without_counts > 0 {
            return;
        }
        let keys = reads::keys_of(reads);
        for key in keys.iter().filter_map(|key| Path::parse(key).ok()) {
            match timeout(PATIENCE, self.store.head(&key)).await {
                Ok(Ok(_)) => continue,
                Ok(Err(Error::NotFound { .. } | Error::PermissionDenied { .. })) => {
                    self.notes().ticks_without_counts = TICKS_AFTER_REFUSAL;
                }
                Ok(Err(_)) | Err(_) => {}
            }
            return;
        }
    }

    pub async fn check_directory(&self) {
        let directory = self.directory.clone();
        let reading = self.disk.run(move || format::read_identity(&directory));
        let verdict = match reading.await {
            Ok(Ok(found)) => self.compare_identity(&found).await,
            Ok(Err(cause)) => Err(cause),
            // That says nothing about the directory, so the last verdict stands.
            Err(error) if error.kind() == ErrorKind::TimedOut => return self.warn(STALLED.into()),
            Err(_) => return, // the runtime is shutting down
        };
        self.usable.store(verdict.is_ok(), Relaxed);
        if let Err(cause) = verdict {
            self.warn(cause);
        }
    }

    async fn compare_identity(&self, found: &str) -> Result<(), String> {
        let served = self.identity().await?;
        if found.trim_end_matches('/') == served.trim_end_matches('/') {
            return Ok(());
        }
        Err(format!(
            "it mirrors another bucket, {}, and the sidecar serves {}",
            printable(found),
            printable(&served)
        ))
    }

    async fn identity(&self) -> Result<String, &'static str> {
        let asking = async { self.store.get(&IDENTITY_KEY.into()).await?.bytes().await };
        let answer = timeout(PATIENCE, asking).await;
        let mut notes = self.notes();
        match answer {
            Ok(Ok(name)) => notes.identity = Some(String::from_utf8_lossy(&name).into()),
            Ok(Err(Error::NotFound { .. })) => {
                return Err(
                    "the store is not the top of a sidecar's bucket, or that sidecar is too old",
                );
            }
            Ok(Err(Error::PermissionDenied { .. })) => {
                return Err("the sidecar refuses the store's keys");
            }
            Ok(Err(_)) | Err(_) => {}
        }
        notes
            .identity
            .clone()
            .ok_or("the sidecar has not answered yet")
    }

    /// Asks the sidecar to verify a copy's files. The read alone might not show it the damage,
    /// since it keeps files open and checksums in memory.
    pub async fn report(&self, path: &Path) {
        if self.note_report(path) {
            self.heal(path).await;
        }
    }

    /// Reads the bucket's bytes of an object, and has the sidecar replace its copy.
    pub async fn refetch(&self, path: &Path, options: GetOptions) -> Result<GetResult, Error> {
        let key = Path::parse(format!("{REFETCH_PREFIX}{path}"))?;
        match self.store.get_opts(&key, options.clone()).await {
            Ok(mut result) => {
                result.meta.location = path.clone();
                Ok(result)
            }
            // The object is gone, or the sidecar is too old to know the key.
            Err(Error::NotFound { .. } | Error::PermissionDenied { .. }) => {
                self.heal(path).await;
                self.store.get_opts(path, options).await
            }
            Err(error) => Err(error),
        }
    }

    async fn heal(&self, path: &Path) {
        if let Ok(key) = Path::parse(format!("{HEAL_PREFIX}{path}")) {
            // If this fails, a read after the next tick reports the copy again.
            let _ = timeout(PATIENCE, self.store.head(&key)).await;
        }
    }

    fn note_report(&self, path: &Path) -> bool {
        let reported = &mut self.notes().reported;
        reported.len() < MAX_REPORTS && reported.insert(path.clone())
    }

    /// Says why the directory is not read, once for each cause.
    pub fn warn(&self, cause: String) {
        let message = format!(
            "reads go to the sidecar, not to the directory {}: {cause}",
            self.directory.display()
        );
        if !self.notes().warned.insert(cause) {
            return;
        }
        // A program without a logger would only be slow, and never learn why.
        if log::max_level() == log::LevelFilter::Off {
            eprintln!("stardust-mirror: {message}");
        }
        log::warn!("{message}");
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Quotes an identity, without what precedes an `@`: that may be a password.
fn printable(identity: &str) -> String {
    format!("{:?}", identity.rsplit('@').next().unwrap_or_default())
}

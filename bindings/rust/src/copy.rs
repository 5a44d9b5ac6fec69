//! Verified reads of one copy.
//!
//! The sidecar keeps a checksum for each block of 64 KiB, but SlateDB reads about 4 KiB at a time.
//! Such a read verifies only the pieces of 4 KiB that it touches. Their checksums come from the copy's
//! `.sums` file. Without that, the first small read of a block verifies it whole, and makes them.

use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Once, OnceLock};

use bytes::Bytes;
use object_store::path::Path;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::format::{self, BLOCK, Description, PIECE, PieceSums, SUMS_RECORD, crc32c};
use crate::os;

/// How many blocks' records are read of a `.sums` file at a time: about a page.
const WINDOW: usize = 64;

/// How a copy is read.
#[derive(Clone, Copy, PartialEq)]
pub enum Mode {
    /// Only from the page cache. Any error means that the read must wait.
    Cached,
    /// From the disk, for as long as that takes.
    Waiting,
}

/// The checksums of the pieces of a block.
struct Pieces {
    sums: PieceSums,
    _memory: OwnedSemaphorePermit,
}

/// The open file of an SST.
pub struct OpenCopy {
    pub description: Description,
    name: PathBuf,
    file: File,
    opened: Metadata,
    /// The checksums of each block's pieces, once they are known.
    pieces: Vec<OnceLock<Box<Pieces>>>,
    /// For each window of blocks, whether its records were read from the `.sums` file.
    windows: Vec<Once>,
    /// Has a permit for each further block, of any copy, that may get checksums of its pieces.
    memory: Arc<Semaphore>,
}

impl OpenCopy {
    /// Opens the copy of an SST. It waits for the disk. If the sidecar replaces the two files
    /// meanwhile, they may not belong together, which the checksums then show.
    pub fn open(
        directory: &std::path::Path,
        path: &Path,
        memory: Arc<Semaphore>,
    ) -> io::Result<Self> {
        let name = directory.join(format::file_name(path));
        let file = File::open(&name)?;
        let opened = file.metadata()?;
        let meta = format::read_document(&name.with_extension("obj.meta"))?;
        let description = format::decode_meta(path, &meta).ok_or(io::ErrorKind::NotFound)?;
        let pieces = description.sums.iter().map(|_| OnceLock::new()).collect();
        let windows = description.sums.chunks(WINDOW).map(|_| Once::new());
        Ok(Self {
            windows: windows.collect(),
            description,
            name,
            file,
            opened,
            pieces,
            memory,
        })
    }

    /// Reports whether the file still has its name. It waits for the disk.
    pub fn is_current(&self) -> bool {
        fs::metadata(&self.name).is_ok_and(|now| os::same_file(&now, &self.opened))
    }

    /// Reads and verifies a range within the object. Damage is `InvalidData` or `UnexpectedEof`.
    pub fn read(&self, range: Range<u64>, mode: Mode) -> io::Result<Bytes> {
        let length = (range.end - range.start) as usize;
        let small = length < BLOCK;
        let blocks = block_of(range.start)..range.end.div_ceil(BLOCK as u64) as usize;
        if small {
            self.load_pieces(blocks.clone(), mode)?;
        }
        let by_pieces = small
            && self.pieces[blocks]
                .iter()
                .all(|pieces| pieces.get().is_some());
        let unit = if by_pieces { PIECE } else { BLOCK };

        let start = range.start - range.start % unit as u64;
        let end = range
            .end
            .next_multiple_of(unit as u64)
            .min(self.description.meta.size);
        let mut buffer = vec![0; (end - start) as usize];
        match mode {
            Mode::Cached => os::read_cached(&self.file, &mut buffer, start)?,
            Mode::Waiting => os::read_waiting(&self.file, &mut buffer, start)?,
        }
        for (offset, bytes) in (start..).step_by(unit).zip(buffer.chunks(unit)) {
            if crc32c(bytes) != self.sum_at(offset, by_pieces) {
                return Err(io::ErrorKind::InvalidData.into());
            }
            if small && !by_pieces && self.memory.available_permits() > 0 {
                self.remember_pieces(block_of(offset), format::sum_pieces(bytes));
            }
        }

        let skipped = (range.start - start) as usize;
        let wanted = skipped..skipped + length;
        // A slice keeps its whole buffer alive, in a cache that counts only the slice.
        if buffer.len() > length + length / 8 {
            return Ok(Bytes::copy_from_slice(&buffer[wanted]));
        }
        Ok(Bytes::from(buffer).slice(wanted))
    }

    /// Returns the checksum of the piece, or else the block, that begins at an offset.
    fn sum_at(&self, offset: u64, of_piece: bool) -> u32 {
        let block = block_of(offset);
        match self.pieces[block].get() {
            Some(pieces) if of_piece => pieces.sums[(offset % BLOCK as u64) as usize / PIECE],
            _ => self.description.sums[block],
        }
    }

    /// Takes the checksums of some blocks' pieces from the `.sums` file, as far as it has them.
    fn load_pieces(&self, blocks: Range<usize>, mode: Mode) -> io::Result<()> {
        if self.pieces.len() < 2 {
            return Ok(()); // such a copy has no `.sums` file
        }
        for window in blocks.map(|block| block / WINDOW) {
            if mode == Mode::Cached && !self.windows[window].is_completed() {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            // After an error the blocks are verified whole.
            self.windows[window].call_once(|| _ = self.load_window(window * WINDOW));
        }
        Ok(())
    }

    fn load_window(&self, first: usize) -> io::Result<()> {
        let sums = &self.description.sums;
        let blocks = first..sums.len().min(first + WINDOW);
        let mut records = vec![0; blocks.len() * SUMS_RECORD];
        let file = File::open(self.name.with_extension("obj.sums"))?;
        os::read_waiting(&file, &mut records, (first * SUMS_RECORD) as u64)?;
        for (block, record) in blocks.zip(records.as_chunks().0) {
            if let Some(pieces) = format::decode_sums(record, sums[block]) {
                self.remember_pieces(block, pieces);
            }
        }
        Ok(())
    }

    fn remember_pieces(&self, block: usize, sums: PieceSums) {
        let Ok(permit) = self.memory.clone().try_acquire_owned() else {
            return;
        };
        self.pieces[block].get_or_init(|| {
            Box::new(Pieces {
                sums,
                _memory: permit,
            })
        });
    }
}

fn block_of(offset: u64) -> usize {
    (offset / BLOCK as u64) as usize
}

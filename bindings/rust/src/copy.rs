//! Verified reads of one copy.
//!
//! The sidecar keeps a checksum for each block of 64 KiB, but SlateDB reads about 4 KiB at a time.
//! So the first small read of a block verifies it whole, and remembers a checksum for each of its
//! pieces of 4 KiB. Later ones read and verify only the pieces that they touch.

use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use object_store::path::Path;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::format::{self, BLOCK, Description, crc32c};
use crate::os;

const PIECE: usize = 4 << 10;

/// A way to fill a buffer from an offset of a file.
pub type ReadAt = fn(&File, &mut [u8], u64) -> io::Result<()>;

/// The checksums of the pieces of a block that was verified.
struct Pieces {
    sums: [u32; BLOCK / PIECE],
    _memory: OwnedSemaphorePermit,
}

/// The open file of an SST.
pub struct OpenCopy {
    pub description: Description,
    name: PathBuf,
    file: File,
    opened: Metadata,
    /// By block.
    pieces: Vec<OnceLock<Box<Pieces>>>,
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
        let description = format::decode_meta(path, &meta).ok_or(io::ErrorKind::InvalidData)?;
        let pieces = description.sums.iter().map(|_| OnceLock::new()).collect();
        Ok(Self {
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

    /// Reads and verifies a range within the object. Damage is `InvalidData`.
    pub fn read(&self, range: Range<u64>, read_at: ReadAt) -> io::Result<Bytes> {
        let length = (range.end - range.start) as usize;
        let small = length < BLOCK;
        let blocks = block_of(range.start)..range.end.div_ceil(BLOCK as u64) as usize;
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
        read_at(&self.file, &mut buffer, start)?;
        for (offset, bytes) in (start..).step_by(unit).zip(buffer.chunks(unit)) {
            if crc32c(bytes) != self.sum_at(offset, by_pieces) {
                return Err(io::ErrorKind::InvalidData.into());
            }
            if small && !by_pieces {
                self.remember_pieces(block_of(offset), bytes);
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

    fn remember_pieces(&self, block: usize, verified: &[u8]) {
        let Ok(permit) = self.memory.clone().try_acquire_owned() else {
            return;
        };
        self.pieces[block].get_or_init(|| {
            let mut sums = [0; BLOCK / PIECE];
            for (sum, piece) in sums.iter_mut().zip(verified.chunks(PIECE)) {
                *sum = crc32c(piece);
            }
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

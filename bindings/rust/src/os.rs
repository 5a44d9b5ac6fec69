//! What differs between operating systems.

use std::fs::{File, Metadata};
use std::io;

/// Fills a buffer from the page cache. It fails if that would wait, or if the file was removed.
#[cfg(target_os = "linux")]
pub fn read_cached(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    use rustix::io::{ReadWriteFlags, preadv2};

    let read = preadv2(
        file,
        &mut [io::IoSliceMut::new(buffer)],
        offset,
        ReadWriteFlags::NOWAIT,
    )?;
    if read < buffer.len() || rustix::fs::fstat(file)?.st_nlink == 0 {
        return Err(io::ErrorKind::WouldBlock.into());
    }
    Ok(())
}

/// Fails, since only Linux can say that a read would not wait.
#[cfg(not(target_os = "linux"))]
pub fn read_cached(_: &File, _: &mut [u8], _: u64) -> io::Result<()> {
    Err(io::ErrorKind::WouldBlock.into())
}

/// Fills a buffer, and waits for the disk if it must.
#[cfg(unix)]
pub fn read_waiting(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    std::os::unix::fs::FileExt::read_exact_at(file, buffer, offset)
}

/// Fills a buffer, and waits for the disk if it must.
#[cfg(windows)]
pub fn read_waiting(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    use std::os::windows::fs::FileExt;

    let mut filled = 0;
    while filled < buffer.len() {
        match file.seek_read(&mut buffer[filled..], offset + filled as u64)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            read => filled += read,
        }
    }
    Ok(())
}

#[cfg(unix)]
pub fn same_file(a: &Metadata, b: &Metadata) -> bool {
    use std::os::unix::fs::MetadataExt;

    (a.dev(), a.ino()) == (b.dev(), b.ino())
}

#[cfg(windows)]
pub fn same_file(a: &Metadata, b: &Metadata) -> bool {
    (a.len(), a.modified().ok()) == (b.len(), b.modified().ok())
}

/// Returns how many files the process may open, if there is a limit.
#[cfg(unix)]
pub fn open_file_limit() -> Option<u64> {
    rustix::process::getrlimit(rustix::process::Resource::Nofile).current
}

/// Returns how many files the process may open, if there is a limit.
#[cfg(windows)]
pub fn open_file_limit() -> Option<u64> {
    None
}

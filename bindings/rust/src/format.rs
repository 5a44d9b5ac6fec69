//! The names and documents of a mirror's directory. docs/design/formats-mirror.md defines them.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read};

use base64::prelude::{BASE64_STANDARD, Engine};
use chrono::{DateTime, SubsecRound};
use md5::{Digest, Md5};
use object_store::path::Path;
use object_store::{Attribute, Attributes, ObjectMeta};
use serde::Deserialize;

/// The version of the directory, and of its `.meta` files, that this crate reads.
const FORMAT: u64 = 1;
/// The bytes that one checksum of a `.meta` file covers.
pub const BLOCK: usize = 64 << 10;
/// The bytes that one checksum of a `.sums` file covers.
pub const PIECE: usize = 4 << 10;
/// The bytes that a `.sums` file has for each block.
pub const SUMS_RECORD: usize = size_of::<PieceSums>() + 4;
/// The most that is read of a document, in bytes. The checksums of an SST of 190 GiB fit.
const MAX_DOCUMENT: u64 = 16 << 20;
const ULID_LENGTH: usize = 26;
/// What the sidecar says of an object that has no content type.
const DEFAULT_CONTENT_TYPE: &str = "binary/octet-stream";

/// The CRC32C of each piece of a block.
pub type PieceSums = [u32; BLOCK / PIECE];

pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, bytes) as u32
}

pub fn sum_pieces(block: &[u8]) -> PieceSums {
    let mut sums = PieceSums::default();
    for (sum, piece) in sums.iter_mut().zip(block.chunks(PIECE)) {
        *sum = crc32c(piece);
    }
    sums
}

/// Decodes a record of a `.sums` file. It returns `None` if that is damaged, or is not of the block
/// with a checksum: its last four bytes are that checksum, continued over the others.
pub fn decode_sums(record: &[u8; SUMS_RECORD], block: u32) -> Option<PieceSums> {
    let (sums, seal) = record.split_last_chunk()?;
    let mut digest =
        crc_fast::Digest::new_with_init_state(crc_fast::CrcAlgorithm::Crc32Iscsi, (!block).into());
    digest.update(sums);
    let words = sums.as_chunks().0;
    let sealed = digest.finalize() as u32 == u32::from_le_bytes(*seal);
    sealed.then(|| std::array::from_fn(|piece| u32::from_le_bytes(words[piece])))
}

/// Reports whether a path ends in `compacted/<ULID>.sst`. Such an object is written once.
pub fn is_compacted_sst(path: &Path) -> bool {
    let mut segments = path.as_ref().rsplit('/');
    let stem = segments.next().and_then(|name| name.strip_suffix(".sst"));
    stem.is_some_and(is_ulid) && segments.next() == Some("compacted")
}

/// Must accept no more than the sidecar does, which has other objects confirmed by the bucket.
fn is_ulid(id: &str) -> bool {
    let is_digit = |c: u8| c.is_ascii_digit() || c.is_ascii_uppercase() && !b"ILOU".contains(&c);
    id.len() == ULID_LENGTH && id < "8" && id.bytes().all(is_digit)
}

/// Returns the name of the file that holds an SST's bytes.
pub fn file_name(path: &Path) -> String {
    let (parent, base) = path.as_ref().rsplit_once('/').unwrap_or_default();
    let hash = u128::from_be_bytes(Md5::digest(format!("/{parent}")).into());
    format!("{hash:032x}.{base}.obj")
}

/// Reads `LOCK` or a `.meta` file. One that is too long is cut, and then does not parse.
pub fn read_document(name: &std::path::Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(8 << 10);
    File::open(name)?
        .take(MAX_DOCUMENT)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[derive(Deserialize)]
struct Lock {
    format: u64,
    /// Any JSON value, since a newer format may give this member another type.
    #[serde(default)]
    identity: serde_json::Value,
}

/// Returns the name of the bucket that a directory mirrors, or why the directory is of no use.
pub fn read_identity(directory: &std::path::Path) -> Result<String, String> {
    let bytes = read_document(&directory.join("LOCK")).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound if directory.is_dir() => {
            "it has no LOCK, so it is not a sidecar's --dir".into()
        }
        io::ErrorKind::NotFound => "it does not exist".into(),
        _ => format!("it cannot be read: {error}"),
    })?;
    let foreign = "its LOCK is not that of a Stardust mirror";
    let Lock { format, identity } = serde_json::from_slice(&bytes).map_err(|_| foreign)?;
    if format > FORMAT {
        return Err(format!(
            "it has the newer format {format}; upgrade the crate stardust-mirror"
        ));
    }
    Ok(identity.as_str().ok_or(foreign)?.into())
}

/// What a `.meta` file says of an object, in the form that the sidecar gives it over S3.
pub struct Description {
    pub meta: ObjectMeta,
    pub attributes: Attributes,
    /// The CRC32C of each block.
    pub sums: Vec<u32>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct MetaDocument {
    format: u64,
    path: String,
    size: u64,
    last_modified: String,
    etag: Option<String>,
    version: Option<String>,
    attributes: AttributesDocument,
    s3_headers: String,
    block_size: usize,
    block_crc32c: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AttributesDocument {
    content_type: Option<String>,
    content_encoding: Option<String>,
    content_disposition: Option<String>,
    content_language: Option<String>,
    cache_control: Option<String>,
    metadata: HashMap<String, String>,
}

/// Decodes the `.meta` file of a path. It returns `None` if that is damaged, or another path's.
pub fn decode_meta(path: &Path, bytes: &[u8]) -> Option<Description> {
    let (head, tail) = bytes.split_at(bytes.len().checked_sub(seal(b"").len())?);
    if tail != seal(head).as_bytes() {
        return None;
    }
    let document: MetaDocument = serde_json::from_slice(bytes).ok()?;
    let sums = BASE64_STANDARD.decode(&document.block_crc32c).ok()?;
    let fits = document.format == FORMAT
        && document.path == path.as_ref()
        && (document.block_size == BLOCK || document.size == 0)
        && sums.len() as u64 == 4 * document.size.div_ceil(BLOCK as u64);
    if !fits {
        return None;
    }
    let modified = DateTime::parse_from_rfc3339(&document.last_modified).ok()?;
    Some(Description {
        meta: ObjectMeta {
            location: path.clone(),
            last_modified: modified.to_utc().trunc_subsecs(0),
            size: document.size,
            e_tag: document.etag.map(|etag| format!("\"{etag}\"")),
            version: document.version,
        },
        attributes: attributes(document.attributes, &document.s3_headers),
        sums: sums
            .as_chunks()
            .0
            .iter()
            .copied()
            .map(u32::from_le_bytes)
            .collect(),
    })
}

/// Returns the end of a `.meta` file, which has the checksum of all before it.
fn seal(head: &[u8]) -> String {
    format!(",\"crc32c\":\"{:08x}\"}}\n", crc32c(head))
}

fn attributes(document: AttributesDocument, s3_headers: &str) -> Attributes {
    let class = s3_headers
        .lines()
        .find_map(|line| line.strip_prefix("X-Amz-Storage-Class: "));
    let content_type = document.content_type.or(Some(DEFAULT_CONTENT_TYPE.into()));
    let standard = [
        (Attribute::ContentType, content_type),
        (Attribute::ContentEncoding, document.content_encoding),
        (Attribute::ContentDisposition, document.content_disposition),
        (Attribute::ContentLanguage, document.content_language),
        (Attribute::CacheControl, document.cache_control),
        (Attribute::StorageClass, class.map(String::from)),
    ];
    let mut all: Attributes = standard
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect();
    for (name, value) in document.metadata {
        all.insert(Attribute::Metadata(name.into()), value.into());
    }
    all
}

#[cfg(test)]
pub mod tests {
    use super::*;

    const SST: &str = "path/to/db/compacted/01M05WR6EZ6ZF44TGFNN5HFTDD.sst";

    /// Returns the `.meta` file of an object of one block.
    pub fn meta_of(path: &Path, bytes: &[u8]) -> Vec<u8> {
        let size = bytes.len();
        let sum = BASE64_STANDARD.encode(crc32c(bytes).to_le_bytes());
        let head = format!(
            r#"{{"format":1,"path":"{path}","size":{size},"last_modified":"2026-01-02T03:04:05.6Z","later":[],"block_size":65536,"block_crc32c":"{sum}""#
        );
        [head.as_bytes(), seal(head.as_bytes()).as_bytes()].concat()
    }

    #[test]
    fn names_are_those_of_the_manual() {
        assert_eq!(
            file_name(&SST.into()),
            "754128269b532c9827ffa09d3afb6118.01M05WR6EZ6ZF44TGFNN5HFTDD.sst.obj"
        );
        assert!(is_compacted_sst(&SST.replace("path/to/db/", "").into()));
        for other in [&SST.replace("compacted", "wal"), "db/compacted/1.sst", ""] {
            assert!(!is_compacted_sst(&other.into()), "{other}");
        }
        for no_ulid in [SST.replace("01M", "81M"), SST.replace("01M", "01U")] {
            assert!(!is_compacted_sst(&no_ulid.as_str().into()), "{no_ulid}");
        }
    }

    #[test]
    fn no_change_of_a_byte_is_accepted_or_panics() {
        let path = SST.into();
        let good = meta_of(&path, b"bytes");
        assert_eq!(decode_meta(&path, &good).unwrap().sums, [crc32c(b"bytes")]);
        assert!(decode_meta(&"another".into(), &good).is_none());
        for at in 0..good.len() {
            assert!(decode_meta(&path, &good[..at]).is_none());
            for change in 1..=255 {
                let mut bad = good.clone();
                bad[at] ^= change;
                assert!(decode_meta(&path, &bad).is_none());
                // With a right checksum, the change reaches the parser.
                bad.truncate(good.len() - seal(b"").len());
                bad.extend(seal(&bad).bytes());
                assert!(decode_meta(&path, &bad).is_none_or(|found| found.sums.len() == 1));
            }
        }
    }
}

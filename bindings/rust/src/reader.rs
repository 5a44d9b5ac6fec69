//! The read of an SST: from its copy as far as that goes, and else from the sidecar.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{Attributes, GetOptions, GetResult, GetResultPayload, ObjectMeta, Result};

use crate::copies::Copies;
use crate::copy::{Mode, OpenCopy};
use crate::disk::STALLED;
use crate::sidecar::Sidecar;

/// The most that is read at a time, in bytes. A longer range is a stream of such chunks.
const CHUNK: u64 = 2 << 20;

/// After so many reads in a row have found no copy, the directory is likely one that no sidecar fills.
const MISSES_TO_WARN: u64 = 100;
const UNFILLED: &str = "many reads in a row have found no copy; is it the sidecar's --dir?";

type Body = BoxStream<'static, Result<Bytes>>;

/// What a [`MirrorStore`](crate::MirrorStore) has done since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// GETs and HEADs of compacted SSTs that the directory answered.
    pub local_reads: u64,
    /// GETs and HEADs of compacted SSTs that went to the sidecar. A long read that meets damage on its way counts in both.
    pub sidecar_reads: u64,
    /// The copies that are kept open now.
    pub open_files: usize,
    /// Whether the disk has left a read unanswered for two seconds, and still has. Reads that need
    /// the disk go to the sidecar meanwhile.
    pub degraded: bool,
}

pub struct Reader {
    pub copies: Arc<Copies>,
    pub sidecar: Arc<Sidecar>,
    local_reads: AtomicU64,
    sidecar_reads: AtomicU64,
    /// The reads since the last local one that have found no copy.
    misses: AtomicU64,
}

/// A copy's answer to a request.
struct Answer {
    meta: ObjectMeta,
    attributes: Attributes,
    range: Range<u64>,
    /// The range's first chunk, and what is left after it. Both are empty for a HEAD.
    chunk: Bytes,
    rest: Range<u64>,
}

/// Why a copy does not answer a request.
enum Miss {
    /// The sidecar may answer from its copy.
    Plain,
    /// The copy's bytes are wrong, so only the bucket may answer.
    Doubted,
}

impl Reader {
    pub fn new(copies: Copies, sidecar: Sidecar) -> Self {
        Self {
            copies: copies.into(),
            sidecar: sidecar.into(),
            local_reads: 0.into(),
            sidecar_reads: 0.into(),
            misses: 0.into(),
        }
    }

    pub fn stats(&self) -> Stats {
        Stats {
            local_reads: self.local_reads.load(Relaxed),
            sidecar_reads: self.sidecar_reads.load(Relaxed),
            open_files: self.copies.count(),
            degraded: self.copies.disk.is_stalled(),
        }
    }

    pub async fn get(self: &Arc<Self>, path: &Path, options: GetOptions) -> Result<GetResult> {
        if is_retry(&options) {
            return self.ask_sidecar(path, options, Miss::Doubted).await;
        }
        let answer = match self.ask_copy(path, &options).await {
            Ok(answer) => answer,
            Err(miss) => return self.ask_sidecar(path, options, miss).await,
        };
        self.local_reads.fetch_add(1, Relaxed);
        self.misses.store(0, Relaxed);
        let mut body = body_of(answer.chunk);
        if !answer.rest.is_empty() {
            let same_version = options.with_if_match(answer.meta.e_tag.clone());
            body = body
                .chain(self.clone().stream(path.clone(), same_version, answer.rest))
                .boxed();
        }
        Ok(GetResult {
            payload: GetResultPayload::Stream(body),
            meta: answer.meta,
            range: answer.range,
            attributes: answer.attributes,
            extensions: Default::default(),
        })
    }

    /// Streams a range. It holds no file between chunks, so an idle stream keeps no disk space.
    fn stream(self: Arc<Self>, path: Path, options: GetOptions, range: Range<u64>) -> Body {
        let step = move |rest| self.clone().next_part(path.clone(), options.clone(), rest);
        stream::try_unfold(range, step).try_flatten().boxed()
    }

    /// Returns the next part of a stream, and what is left after it.
    async fn next_part(
        self: Arc<Self>,
        path: Path,
        options: GetOptions,
        rest: Range<u64>,
    ) -> Result<Option<(Body, Range<u64>)>> {
        if rest.is_empty() {
            return Ok(None);
        }
        tokio::task::yield_now().await;
        let options = options.with_range(Some(rest));
        Ok(Some(match self.ask_copy(&path, &options).await {
            Ok(answer) => (body_of(answer.chunk), answer.rest),
            Err(miss) => {
                let result = self.ask_sidecar(&path, options, miss).await?;
                (result.into_stream(), 0..0)
            }
        }))
    }

    async fn ask_copy(&self, path: &Path, options: &GetOptions) -> Result<Answer, Miss> {
        if self.sidecar.take_tick() {
            let (sidecar, copies) = (self.sidecar.clone(), self.copies.clone());
            tokio::spawn(async move {
                sidecar.check_directory().await;
                sidecar.send_counts(&copies.take_reads()).await;
            });
        }
        if !self.sidecar.directory_is_usable() {
            return Err(Miss::Plain);
        }
        let options = options.clone();
        let read = move |copy: &OpenCopy, mode| answer(copy, &options, mode);
        let error = match self.copies.with(path, read).await {
            Ok(answer) => return answer.ok_or(Miss::Plain),
            Err(error) => error,
        };
        if error.kind() == ErrorKind::NotFound
            && self.misses.fetch_add(1, Relaxed) + 1 == MISSES_TO_WARN
        {
            self.sidecar.warn(UNFILLED.into());
        }
        match error.kind() {
            ErrorKind::InvalidData | ErrorKind::UnexpectedEof => return Err(Miss::Doubted),
            ErrorKind::TimedOut => self.sidecar.warn(STALLED.into()),
            ErrorKind::PermissionDenied => self.sidecar.warn(format!("it cannot be read: {error}")),
            _ => self.sidecar.report(path).await,
        }
        Err(Miss::Plain)
    }

    async fn ask_sidecar(&self, path: &Path, options: GetOptions, miss: Miss) -> Result<GetResult> {
        self.sidecar_reads.fetch_add(1, Relaxed);
        match miss {
            Miss::Plain => self.sidecar.store.get_opts(path, options).await,
            Miss::Doubted => {
                let result = self.sidecar.refetch(path, options).await;
                // The sidecar has removed the file, but an open one would still give its bytes.
                self.copies.forget(path);
                result
            }
        }
    }
}

/// Reports whether SlateDB repeats a read because it could not decode the bytes.
#[cfg(feature = "slatedb")]
fn is_retry(options: &GetOptions) -> bool {
    use slatedb::object_store_tag::ObjectStoreCallTag;

    let tag = options.extensions.get::<ObjectStoreCallTag>();
    tag.is_some_and(|tag| tag.retry.is_some())
}

/// Only the feature `slatedb` can see the tag that says so.
#[cfg(not(feature = "slatedb"))]
fn is_retry(_: &GetOptions) -> bool {
    false
}

/// Answers a request from a copy. One that the copy would refuse is left to the sidecar, so that
/// every error is the sidecar's.
fn answer(copy: &OpenCopy, options: &GetOptions, mode: Mode) -> io::Result<Option<Answer>> {
    let meta = &copy.description.meta;
    let other_version = options.version.is_some() && options.version != meta.version;
    if other_version || may_match(options, meta) || options.check_preconditions(meta).is_err() {
        return Ok(None);
    }
    let range = match options
        .range
        .as_ref()
        .map(|range| range.as_range(meta.size))
    {
        None => 0..meta.size,
        Some(Ok(range)) if !range.is_empty() => range,
        Some(_) => return Ok(None),
    };
    let wanted = if options.head { 0..0 } else { range.clone() };
    let cut = wanted.end.min(wanted.start + CHUNK);
    Ok(Some(Answer {
        chunk: copy.read(wanted.start..cut, mode)?,
        rest: cut..wanted.end,
        meta: meta.clone(),
        attributes: copy.description.attributes.clone(),
        range,
    }))
}

/// Reports whether `If-None-Match` names the object's ETag in any spelling: weak, or without quotes.
fn may_match(options: &GetOptions, meta: &ObjectMeta) -> bool {
    let both = options.if_none_match.as_ref().zip(meta.e_tag.as_ref());
    both.is_some_and(|(named, etag)| named.contains(etag.trim_matches('"')))
}

fn body_of(chunk: Bytes) -> Body {
    stream::iter([Ok(chunk)]).boxed()
}

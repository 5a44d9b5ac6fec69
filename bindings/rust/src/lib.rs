//! Reads SlateDB's compacted SSTs straight from the directory of a Stardust sidecar.
//!
//! A sidecar (`stardust mirror serve`) is an S3 endpoint that keeps local copies of a bucket's
//! objects. A [`MirrorStore`] wraps the store that talks to it. It reads SSTs from those copies,
//! without HTTP, and sends every other call to the sidecar. It has no policy and writes no file,
//! so any number of processes can share one sidecar.
//!
//! ```no_run
//! # use std::sync::Arc;
//! # async fn example() -> object_store::Result<()> {
//! use object_store::aws::AmazonS3Builder;
//! use stardust_mirror::MirrorStore;
//!
//! let store = Arc::new(AmazonS3Builder::from_env().with_bucket_name("mirror").build()?);
//! let store = MirrorStore::open("/var/lib/stardust-mirror", store).await;
//! // Give store.clone() to SlateDB.
//! println!("{} local reads", store.stats().local_reads);
//! # Ok(())
//! # }
//! ```
//!
//! Every byte is verified against its checksum. A copy that is missing, short or damaged costs
//! only speed: the read goes to the sidecar, which replaces the copy. So does a read that the disk
//! has not answered after two seconds.
//!
//! Every five seconds, the store tells the sidecar how often it has read each SST. A sidecar with a
//! limit keeps the copies that save the most.
//!
//! SlateDB repeats a read whose bytes it cannot decode, and tags it as a retry. With the feature
//! `slatedb`, such a read gets the bucket's bytes, and the copy is replaced.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod copies;
mod copy;
mod disk;
mod format;
mod os;
mod reader;
mod reads;
mod sidecar;
mod store;

pub use reader::Stats;
pub use store::MirrorStore;

//! Tests against a real sidecar. `STARDUST` names the program; `go test ./e2e/rust` builds it.

mod rig;

use std::fs;
use std::ops::Range;

use object_store::{
    Attribute, Attributes, Error, GetOptions, GetRange, ObjectStore, ObjectStoreExt, integration,
};
use rig::{Sidecar, eventually, noise, sst, warnings_about};
use stardust_mirror::MirrorStore;

/// Reads a range of the SST, checks its bytes, and reports whether they were all local.
async fn reads_locally(store: &MirrorStore, bytes: &[u8], range: Range<u64>) -> bool {
    let before = store.stats().sidecar_reads;
    let got = store.get_range(&sst(), range.clone()).await.unwrap();
    assert!(
        got == bytes[range.start as usize..range.end as usize],
        "wrong bytes in {range:?}"
    );
    store.stats().sidecar_reads == before
}

fn edit(sidecar: &Sidecar, extension: &str, change: fn(&mut Vec<u8>)) {
    let name = sidecar.file(extension);
    let mut bytes = fs::read(&name).unwrap();
    change(&mut bytes);
    fs::write(name, bytes).unwrap();
}

#[tokio::test]
async fn the_integration_tests_of_object_store_pass() {
    let sidecar = Sidecar::new();
    let store = &*sidecar.store().await;
    let s3 = &*sidecar.s3();
    integration::put_get_delete_list(store).await;
    integration::list_with_offset_exclusivity(store).await;
    integration::get_opts(store).await;
    integration::put_opts(store, true).await;
    integration::list_uses_directories_correctly(store).await;
    integration::list_with_delimiter(store).await;
    integration::rename_and_copy(store).await;
    integration::copy_if_not_exists(store).await;
    integration::copy_rename_nonexistent_object(store).await;
    integration::stream_get(store).await;
    integration::multipart(store, s3).await;
    integration::multipart_with_opts(store, s3).await;
    integration::multipart_put_part_out_of_order(store, s3).await;
    integration::multipart_race_condition(store, true).await;
    integration::multipart_out_of_order(store).await;
    integration::put_get_attributes(store).await;
    integration::list_paginated(store, s3).await;
}

#[tokio::test]
async fn ranges_of_every_length_are_local() {
    let sidecar = Sidecar::new();
    let store = sidecar.store().await;
    for size in [1, 65_536, 200_001, 5_000_000] {
        let bytes = sidecar.write(size).await;
        for seed in 0..100 {
            let start = noise(seed) % size;
            let end = size.min(start + 1 + noise(start) % (1 << (seed % 24)));
            assert!(reads_locally(&store, &bytes, start..end).await);
        }
        assert!(reads_locally(&store, &bytes, 0..size).await);
    }
    assert_eq!(store.stats().local_reads, 404);
}

#[tokio::test]
async fn answers_equal_those_of_the_sidecar() {
    async fn gist(
        store: &dyn ObjectStore,
        options: GetOptions,
    ) -> impl PartialEq + std::fmt::Debug {
        let is_head = options.head; // object_store refuses to read its body
        match store.get_opts(&sst(), options).await {
            Ok(got) => Ok((
                got.meta.clone(),
                got.range.clone(),
                got.attributes.clone(),
                match got.bytes().await {
                    Err(_) if is_head => None,
                    body => Some(body.unwrap()),
                },
            )),
            Err(error) => Err(std::mem::discriminant(&error)),
        }
    }
    let sidecar = Sidecar::new();
    let store = sidecar.store().await;
    let s3 = sidecar.s3();
    for content in ["0123456789", ""] {
        let mut attributes = Attributes::from_iter([(Attribute::Metadata("id".into()), "7")]);
        if !content.is_empty() {
            attributes.insert(Attribute::ContentType, "a/b".into());
        }
        let etag = store
            .put_opts(&sst(), content.into(), attributes.into())
            .await
            .unwrap()
            .e_tag;
        let plain = GetOptions::new;
        for options in [
            plain(),
            plain().with_head(true),
            plain().with_range(Some(GetRange::Suffix(3))),
            plain().with_range(Some(4..)),
            plain().with_range(Some(4..400)),
            plain().with_range(Some(10..11)),
            plain().with_if_match(etag.clone()),
            plain().with_if_match(Some("\"other\"")),
            plain().with_if_none_match(etag.as_ref().map(|etag| format!("W/{etag}"))),
            plain().with_if_none_match(etag.as_ref().map(|etag| etag.trim_matches('"'))),
            plain().with_if_none_match(etag),
            plain().with_version(Some("other")),
        ] {
            assert_eq!(
                gist(&store, options.clone()).await,
                gist(&s3, options.clone()).await,
                "{options:?}"
            );
        }
    }
    assert_eq!(store.stats().local_reads, 9);
    s3.delete(&sst()).await.unwrap();
    assert!(matches!(
        store.head(&sst()).await,
        Err(Error::NotFound { .. })
    ));
}

#[tokio::test]
async fn a_bad_copy_is_read_from_the_sidecar_and_healed() {
    type Fault = fn(&Sidecar);
    let faults: [(&str, Fault); 8] = [
        ("a flipped bit", |s| {
            edit(s, "obj", |bytes| bytes[5_000] ^= 1)
        }),
        ("a flipped bit beside the range", |s| {
            edit(s, "obj", |bytes| bytes[8_100] ^= 1)
        }),
        ("zeros", |s| edit(s, "obj", |bytes| bytes.fill(0))),
        ("a short copy", |s| {
            edit(s, "obj", |bytes| bytes.truncate(4_500))
        }),
        ("damaged metadata", |s| {
            edit(s, "meta", |bytes| bytes[30] ^= 1)
        }),
        ("no metadata", |s| fs::remove_file(s.file("meta")).unwrap()),
        ("no copy", |s| fs::remove_file(s.file("obj")).unwrap()),
        ("no directory", |s| {
            fs::remove_dir_all(s.directory()).unwrap()
        }),
    ];
    let sidecar = Sidecar::new();
    for (name, fault) in faults {
        let bytes = sidecar.write(200_000).await;
        let store = sidecar.store().await;
        // The sidecar now has the file open, and its checksums in memory.
        sidecar.s3().get_range(&sst(), 4_000..8_000).await.unwrap();
        fault(&sidecar);
        assert!(!reads_locally(&store, &bytes, 4_000..8_000).await, "{name}");
        eventually(name, async || {
            reads_locally(&store, &bytes, 4_000..8_000).await
        })
        .await;
    }
}

#[tokio::test]
async fn damage_is_found_by_a_later_read_and_within_a_stream() {
    let sidecar = Sidecar::new();
    for range in [4_499_000..4_501_000, 0..5_000_000] {
        let bytes = sidecar.write(5_000_000).await;
        let store = sidecar.store().await;
        assert!(reads_locally(&store, &bytes, range.clone()).await);
        edit(&sidecar, "obj", |bytes| bytes[4_500_000] ^= 1);
        assert!(!reads_locally(&store, &bytes, range).await);
    }
}

#[tokio::test]
async fn a_sidecar_that_does_not_verify_is_never_asked_for_a_damaged_copy() {
    let sidecar = Sidecar::with_flags(&["--no-verification"]);
    let bytes = sidecar.write(200_000).await;
    let store = sidecar.store().await;
    for _ in 0..3 {
        edit(&sidecar, "obj", |bytes| bytes[5_000] ^= 1);
        assert!(!reads_locally(&store, &bytes, 4_000..8_000).await);
        eventually("the copy is replaced", async || {
            reads_locally(&store, &bytes, 4_000..8_000).await
        })
        .await;
    }
}

#[tokio::test]
async fn a_small_read_takes_only_its_pieces_if_the_sums_file_is_good() {
    type Fault = fn(&Sidecar);
    let faults: [(Fault, bool); 4] = [
        (|_| {}, true),
        (|s| fs::remove_file(s.file("sums")).unwrap(), false),
        (|s| edit(s, "sums", |bytes| bytes[70 * 68] ^= 1), false),
        (|s| edit(s, "sums", |bytes| bytes.truncate(70 * 68)), false),
    ];
    let sidecar = Sidecar::new();
    for (fault, by_pieces) in faults {
        let bytes = sidecar.write(5_000_000).await;
        fault(&sidecar);
        let range = 70 << 16..(70 << 16) + 4_000;
        assert!(reads_locally(&*sidecar.store().await, &bytes, range.clone()).await);
        // Only a read of the whole block meets this.
        edit(&sidecar, "obj", |bytes| bytes[(70 << 16) + 60_000] ^= 1);
        let local = reads_locally(&*sidecar.store().await, &bytes, range).await;
        assert_eq!(local, by_pieces);
    }
}

/// A named pipe stands for a disk that does not answer. The sidecar has its own copy open.
#[cfg(unix)]
#[tokio::test]
async fn reads_go_around_a_stalled_disk_and_come_back() {
    let sidecar = Sidecar::new();
    let bytes = sidecar.write(1_000).await;
    sidecar.s3().get_range(&sst(), 0..10).await.unwrap();
    let store = sidecar.store().await;
    let name = sidecar.file("meta");
    let meta = fs::read(&name).unwrap();
    let pipe = rig::Pipe::in_place_of(&name);
    let reads = (0..100).map(|_| reads_locally(&store, &bytes, 0..1_000));
    assert!(!futures_util::future::join_all(reads).await.contains(&true));
    eventually("it is degraded", async || store.stats().degraded).await;
    assert!(!reads_locally(&store, &bytes, 0..1_000).await);
    let warnings = warnings_about(&sidecar.directory());
    assert!(warnings.len() == 1 && warnings[0].contains("does not answer"));

    fs::remove_file(&name).unwrap();
    fs::write(&name, meta).unwrap();
    drop(pipe);
    eventually("reads become local", async || {
        reads_locally(&store, &bytes, 0..1_000).await && !store.stats().degraded
    })
    .await;
}

/// The bucket's object changes behind the sidecar, so the copy has wrong bytes and right checksums.
#[cfg(feature = "slatedb")]
#[tokio::test]
async fn a_read_that_slatedb_repeats_gets_the_buckets_bytes() {
    use slatedb::object_store_tag::{ObjectStoreCallTag, RetryReason, SstType, TableStoreKind};

    let sidecar = Sidecar::new();
    let wrong = sidecar.write(1_000).await;
    let store = sidecar.store().await;
    let right = [7; 1_000];
    let object = sidecar.home.path().join("bucket").join(sst().as_ref());
    assert!(object.exists());
    fs::write(object, right).unwrap();
    let mut tag = ObjectStoreCallTag::new(TableStoreKind::Main, SstType::Compacted);
    let mismatch = Some(RetryReason::CrcMismatch);
    for (retry, want) in [(None, &*wrong), (mismatch, &right), (None, &right)] {
        tag.retry = retry;
        let options = GetOptions::new().with_extensions(tag.clone().into());
        let got = store.get_opts(&sst(), options).await.unwrap();
        assert_eq!(got.meta.location, sst());
        assert_eq!(got.bytes().await.unwrap(), want);
    }
    eventually("the copy is replaced", async || {
        reads_locally(&store, &right, 0..1_000).await
    })
    .await;
}

#[tokio::test]
async fn a_stream_never_mixes_two_versions() {
    let sidecar = Sidecar::new();
    sidecar.write(3_000_000).await;
    let begun = sidecar.store().await.get(&sst()).await.unwrap();
    sidecar.write(3_000_001).await;
    assert!(matches!(
        begun.bytes().await,
        Err(Error::Precondition { .. })
    ));
}

#[tokio::test]
async fn local_reads_go_on_while_the_sidecar_restarts() {
    let mut sidecar = Sidecar::new();
    let bytes = sidecar.write(1_000).await;
    let store = sidecar.store().await;
    sidecar.kill();
    let start = std::time::Instant::now();
    eventually("the directory was checked again", async || {
        assert!(reads_locally(&store, &bytes, 0..1_000).await);
        start.elapsed().as_secs() >= 7
    })
    .await;
    let opened_meanwhile = sidecar.store().await;
    sidecar.start();
    assert!(reads_locally(&store, &bytes, 0..1_000).await);
    eventually("reads become local", async || {
        reads_locally(&opened_meanwhile, &bytes, 0..1_000).await
    })
    .await;
}

#[tokio::test]
async fn a_removed_copy_is_closed_without_another_read() {
    let sidecar = Sidecar::new();
    sidecar.write(3_000_000).await;
    let store = sidecar.store().await;
    let _idle_stream = store.get(&sst()).await.unwrap();
    assert_eq!(store.stats().open_files, 1);
    sidecar.s3().delete(&sst()).await.unwrap();
    eventually("the file is closed", async || store.stats().open_files == 0).await;
}

#[tokio::test]
async fn a_directory_of_no_use_gets_one_warning() {
    let sidecar = Sidecar::new();
    let bytes = sidecar.write(1_000).await;
    let other = Sidecar::new();
    other.write(2_000).await;
    let home = sidecar.home.path();
    fs::create_dir_all(home.join("unreadable/LOCK")).unwrap();
    fs::write(home.join("LOCK"), r#"{"format":2,"identity":{}}"#).unwrap();
    let mut stores = Vec::new();
    for (directory, cause) in [
        (home.join("absent"), "does not exist"),
        (home.join("bucket"), "has no LOCK"),
        (home.join("unreadable"), "cannot be read"),
        (home.into(), "newer format 2"),
        (other.directory(), "another bucket"),
    ] {
        stores.push((
            MirrorStore::open(&directory, sidecar.s3()).await,
            directory,
            cause,
        ));
    }
    let start = std::time::Instant::now();
    eventually("the directories were checked again", async || {
        for (store, directory, cause) in &stores {
            assert!(!reads_locally(store, &bytes, 0..1_000).await, "{cause}");
            let warnings = warnings_about(directory);
            assert!(
                warnings.len() == 1 && warnings[0].contains(cause),
                "{cause}: {warnings:?}"
            );
        }
        start.elapsed().as_secs() >= 6
    })
    .await;
}

#[tokio::test]
async fn an_old_directory_of_the_same_bucket_gets_a_warning() {
    let sidecar = Sidecar::new();
    let bytes = sidecar.write(1_000).await;
    let old = sidecar.home.path().join("old");
    fs::create_dir(&old).unwrap();
    fs::copy(sidecar.directory().join("LOCK"), old.join("LOCK")).unwrap();
    let store = MirrorStore::open(&old, sidecar.s3()).await;
    for _ in 0..200 {
        assert!(!reads_locally(&store, &bytes, 0..1_000).await);
    }
    let warnings = warnings_about(&old);
    assert!(warnings.len() == 1 && warnings[0].contains("--dir"));
}

#[tokio::test]
async fn what_is_no_sst_is_confirmed_by_the_sidecar() {
    let sidecar = Sidecar::new();
    let store = sidecar.store().await;
    let path = "db/compacted/THISISNOULIDBUTLOOKSLIKEIT.sst";
    store.put(&path.into(), "old".into()).await.unwrap();
    fs::write(sidecar.home.path().join("bucket").join(path), "newer").unwrap();
    let read = store.get(&path.into()).await.unwrap();
    assert_eq!(read.bytes().await.unwrap(), "newer");
}

#[tokio::test]
async fn the_ssts_of_many_databases_are_local_and_outlive_their_idle_copies() {
    let sidecar = Sidecar::with_flags(&[
        "--policy=slatedb",
        "--root=tenants/*",
        "--idle-after=3s",
        "--evict-idle",
    ]);
    let store = sidecar.store().await;
    let sst_of =
        |tenant| format!("tenants/{tenant}/compacted/01M05WR6EZ6ZF44TGFNN5HFTDD.sst").into();
    let read = async |tenant| {
        let object = store.get(&sst_of(tenant)).await.unwrap();
        assert_eq!(object.bytes().await.unwrap(), tenant);
    };
    for tenant in ["a", "b"] {
        eventually("the SST is read locally", async || {
            store.put(&sst_of(tenant), tenant.into()).await.unwrap();
            let before = store.stats().local_reads;
            read(tenant).await;
            store.stats().local_reads > before
        })
        .await;
    }
    eventually("the idle copies are dropped", async || {
        let mut names = sidecar.directory().read_dir().unwrap();
        !names.any(|name| name.unwrap().path().extension() == Some("obj".as_ref()))
    })
    .await;
    read("a").await;
    read("b").await;
}

#[tokio::test]
async fn local_reads_keep_a_copy_under_a_limit() {
    let sidecar = Sidecar::with_flags(&["--policy", "lru", "--limit", "250000B", "--write-once"]);
    let (store, s3) = (sidecar.store().await, sidecar.s3());
    let bytes = sidecar.write(100_000).await;
    let unread = "other/first".into();
    s3.put(&unread, bytes.clone().into()).await.unwrap();
    eventually("the reads are reported", async || {
        assert!(reads_locally(&store, &bytes, 0..10).await);
        sidecar
            .page("metrics")
            .contains(r#"operation="HeadObject""#)
    })
    .await;
    let newer = "other/second".into();
    s3.put(&newer, bytes.clone().into()).await.unwrap();
    assert!(reads_locally(&*sidecar.store().await, &bytes, 0..10).await);
}

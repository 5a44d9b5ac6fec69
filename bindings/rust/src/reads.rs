//! The counts of local reads, as keys that the sidecar understands. Under a limit, the sidecar
//! keeps the copies that are read most, and it sees no read of their files.

use std::collections::BTreeMap;

use object_store::path::Path;

/// How often each SST was read. The order keeps the SSTs of a folder together.
pub type Reads = BTreeMap<Path, u32>;

/// The sidecar answers such keys itself; see docs/design/formats-mirror.md.
const READS_PREFIX: &str = ".stardust-mirror/reads/";
/// The longest key that S3 allows, in bytes.
const MAX_KEY: usize = 1024;

/// Returns keys that report all the reads. Each has one folder, and as many of its SSTs as fit.
pub fn keys_of(reads: &Reads) -> Vec<String> {
    let mut keys: Vec<String> = Vec::new();
    let mut last_folder = None;
    for (path, count) in reads {
        let (folder, name) = path.as_ref().rsplit_once('/').unwrap_or_default();
        let item = format!(",{name}={count}");
        match keys.last_mut() {
            Some(key) if last_folder == Some(folder) && key.len() + item.len() <= MAX_KEY => {
                key.push_str(&item);
            }
            _ => keys.push(format!("{READS_PREFIX}{path}={count}")),
        }
        last_folder = Some(folder);
    }
    keys.retain(|key| key.len() <= MAX_KEY);
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_one_folder_and_fit_s3() {
        let many = (0..100).map(|number| (format!("b/compacted/{number:026}.sst").into(), 7));
        let mut reads: Reads = many.collect();
        reads.insert("a/compacted/1.sst".into(), 1);
        reads.insert("a/compacted/2.sst".into(), 20);
        let keys = keys_of(&reads);
        assert_eq!(
            keys[0],
            ".stardust-mirror/reads/a/compacted/1.sst=1,2.sst=20"
        );
        assert_eq!(keys.len(), 5);
        assert_eq!(keys.concat().matches(".sst=7").count(), 100);
    }
}

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use object_store::aws::{AmazonS3, AmazonS3Builder, S3CopyIfNotExists};
use object_store::path::Path;
use object_store::{ObjectStoreExt, RetryConfig};
use stardust_mirror::MirrorStore;
use tempfile::TempDir;

/// A sidecar process in front of a directory of files.
pub struct Sidecar {
    process: Option<Child>,
    address: String,
    flags: &'static [&'static str],
    pub home: TempDir,
}

impl Sidecar {
    pub fn new() -> Self {
        Self::with_flags(&[])
    }

    pub fn with_flags(flags: &'static [&'static str]) -> Self {
        let _ = log::set_logger(&WARNINGS);
        log::set_max_level(log::LevelFilter::Warn);
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join("bucket")).unwrap();
        let mut sidecar = Self {
            process: None,
            address: "127.0.0.1:0".into(),
            flags,
            home,
        };
        sidecar.start();
        sidecar
    }

    pub fn start(&mut self) {
        let upstream = format!("file://{}/bucket", self.home.path().display());
        let process = Command::new(std::env::var("STARDUST").unwrap_or("stardust".into()))
            .args([
                "mirror",
                "serve",
                "--upstream",
                &upstream,
                "--listen",
                &self.address,
                "--dir",
            ])
            .arg(self.directory())
            .args(self.flags)
            .env("STARDUST_ACCESS_KEY_ID", "access")
            .env("STARDUST_SECRET_ACCESS_KEY", "secret")
            .stderr(Stdio::piped())
            .spawn()
            .expect("set STARDUST to the program");
        let log = self.process.insert(process).stderr.take().unwrap();
        let mut lines = BufReader::new(log)
            .lines()
            .map_while(Result::ok)
            .inspect(|line| eprintln!("{line}"));
        let address = lines
            .find_map(|line| Some(line.split_once(" at http://")?.1.split_once('/')?.0.into()));
        self.address = address.expect("the sidecar did not start");
        std::thread::spawn(move || lines.count());
    }

    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    pub fn directory(&self) -> PathBuf {
        self.home.path().join("mirror")
    }

    /// Returns the one file of the directory that has an extension.
    pub fn file(&self, extension: &str) -> PathBuf {
        let mut names = self
            .directory()
            .read_dir()
            .unwrap()
            .map(|entry| entry.unwrap().path());
        names
            .find(|name| name.extension() == Some(extension.as_ref()))
            .unwrap()
    }

    /// Returns the answer to a GET of one of the sidecar's own pages.
    pub fn page(&self, name: &str) -> String {
        let mut connection = TcpStream::connect(&self.address).unwrap();
        write!(connection, "GET /{name} HTTP/1.0\r\n\r\n").unwrap();
        std::io::read_to_string(connection).unwrap()
    }

    pub fn s3(&self) -> Arc<AmazonS3> {
        let builder = AmazonS3Builder::new()
            .with_endpoint(format!("http://{}", self.address))
            .with_allow_http(true)
            .with_bucket_name("mirror")
            .with_access_key_id("access")
            .with_secret_access_key("secret")
            .with_retry(RetryConfig {
                max_retries: 2,
                ..Default::default()
            })
            .with_copy_if_not_exists(S3CopyIfNotExists::Multipart);
        Arc::new(builder.build().unwrap())
    }

    pub async fn store(&self) -> Arc<MirrorStore> {
        MirrorStore::open(self.directory(), self.s3()).await
    }

    /// Writes the SST, with bytes that depend on its size.
    pub async fn write(&self, size: u64) -> Bytes {
        let bytes: Bytes = (size..2 * size).map(|i| noise(i) as u8).collect();
        self.s3().put(&sst(), bytes.clone().into()).await.unwrap();
        bytes
    }
}

impl Drop for Sidecar {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A named pipe whose readers wait until this is dropped.
#[cfg(unix)]
pub struct Pipe {
    _writer: std::fs::File,
}

#[cfg(unix)]
impl Pipe {
    pub fn in_place_of(name: &std::path::Path) -> Self {
        std::fs::remove_file(name).unwrap();
        assert!(Command::new("mkfifo").arg(name).status().unwrap().success());
        let writer = std::fs::File::options().read(true).write(true).open(name);
        Self {
            _writer: writer.unwrap(),
        }
    }
}

pub fn sst() -> Path {
    "my dätabase/compacted/01M05WR6EZ6ZF44TGFNN5HFTDD.sst".into()
}

pub fn noise(seed: u64) -> u64 {
    seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 24
}

pub async fn eventually(what: &str, holds: impl AsyncFn() -> bool) {
    let start = Instant::now();
    while !holds().await {
        assert!(
            start.elapsed().as_secs() < 60,
            "not within a minute: {what}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

struct Warnings(Mutex<Vec<String>>);

static WARNINGS: Warnings = Warnings(Mutex::new(Vec::new()));

impl log::Log for Warnings {
    fn enabled(&self, _: &log::Metadata) -> bool {
        true
    }

    fn log(&self, record: &log::Record) {
        self.0.lock().unwrap().push(record.args().to_string());
    }

    fn flush(&self) {}
}

pub fn warnings_about(directory: &std::path::Path) -> Vec<String> {
    let mut all = WARNINGS.0.lock().unwrap().clone();
    all.retain(|line| line.contains(&format!("{}: ", directory.display())));
    all
}

//! Lets a test make the disk of running programs full, slow or stalled.

use std::{
    fs::File,
    path::{Path, PathBuf},
    process::Command,
};

use super::TestHost;

/// A fault-injecting disk. Each fault is enabled by creating a switch file; see `gateway/tests/store/disk.c`.
#[derive(Debug)]
pub(crate) struct Disk {
    library: PathBuf,
    log: PathBuf,
}

impl Disk {
    /// Creates a disk. `name` must be unique within the home directory.
    pub(crate) fn new(spot: &TestHost, name: &str) -> Self {
        let disk =
            Self { library: spot.path().join("disk.so"), log: spot.path().join(format!("{name}.log")) };
        if !disk.library.exists() {
            let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/store/disk.c");
            let mut compiler = Command::new("cc");
            compiler.args(["-shared", "-fPIC", "-o"]).arg(&disk.library).arg(source).arg("-ldl");
            assert!(compiler.status().expect("a C compiler is installed").success());
        }
        File::create(&disk.log).unwrap();
        disk
    }

    /// Returns the path of the file whose existence enables the named fault.
    pub(crate) fn switch(&self, name: &str) -> PathBuf {
        self.log.with_added_extension(name)
    }

    /// Returns the environment variables that make a program use this disk.
    pub(crate) fn variables(&self) -> [(&'static str, PathBuf); 2] {
        [("LD_PRELOAD", self.library.clone()), ("DISK_LOG", self.log.clone())]
    }
}

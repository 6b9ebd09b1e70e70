//! The disk of a computer, which a story makes full, slow or silent while programs run.

use std::{
    fs::File,
    path::{Path, PathBuf},
    process::Command,
};

use super::Spot;

/// A disk that works until one of the switches of `gateway/tests/store/disk.c` is there.
#[derive(Debug)]
pub(crate) struct Disk {
    library: PathBuf,
    log: PathBuf,
}

impl Disk {
    /// One of the disks of a home; each has a name of its own.
    pub(crate) fn new(spot: &Spot, name: &str) -> Self {
        let disk =
            Self { library: spot.path().join("disk.so"), log: spot.path().join(format!("{name}.log")) };
        if !disk.library.exists() {
            let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/store/disk.c");
            let mut compiler = Command::new("cc");
            compiler.args(["-shared", "-fPIC", "-o"]).arg(&disk.library).arg(source).arg("-ldl");
            assert!(compiler.status().expect("a C compiler, as the build needs one").success());
        }
        File::create(&disk.log).unwrap();
        disk
    }

    /// The file that is a switch.
    pub(crate) fn switch(&self, name: &str) -> PathBuf {
        self.log.with_added_extension(name)
    }

    /// What a program's environment must have.
    pub(crate) fn variables(&self) -> [(&'static str, PathBuf); 2] {
        [("LD_PRELOAD", self.library.clone()), ("DISK_LOG", self.log.clone())]
    }
}

//! Links AWS-LC into crates that depend on OpenSSL. `build.rs` provides the headers.

extern crate aws_lc_sys as _;

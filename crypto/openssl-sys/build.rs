//! Provides AWS-LC's headers to SQLCipher, adding the few OpenSSL 3 functions that AWS-LC lacks and SQLite's options.

use std::{
    env,
    error::Error,
    fs::{self, OpenOptions},
    io::Write,
    path::PathBuf,
};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=include");
    // Match by prefix and suffix, because the variable's name contains AWS-LC's version.
    let aws_lc = env::vars_os()
        .find(|(name, _)| {
            name.to_str().is_some_and(|name| name.starts_with("DEP_AWS_LC_") && name.ends_with("_INCLUDE"))
        })
        .ok_or("aws-lc-sys did not export its include directory")?;
    let include = PathBuf::from(env::var_os("OUT_DIR").ok_or("no OUT_DIR")?).join("include");
    let headers = include.join("openssl");
    fs::create_dir_all(&headers)?;
    for header in fs::read_dir(PathBuf::from(aws_lc.1).join("openssl"))? {
        let header = header?;
        if header.file_type()?.is_file() {
            fs::copy(header.path(), headers.join(header.file_name()))?;
        }
    }
    fs::copy("include/evp_mac.h", headers.join("evp_mac.h"))?;
    fs::copy("include/sqlite_options.h", include.join("stdarg.h"))?;
    let mut hmac = OpenOptions::new().append(true).open(headers.join("hmac.h"))?;
    writeln!(hmac, "#include <openssl/evp_mac.h>")?;
    println!("cargo::metadata=include={}", include.display());
    Ok(())
}

//! Stops the build on an unsupported platform. Unlike `compile_error!`, this prevents the errors that would follow.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        println!("cargo::error=Vitalward runs only on Linux; on this system, use a Linux virtual machine.");
    }
}

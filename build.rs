//! Links the unwinder statically if GCC provides it as an archive.
//!
//! Otherwise Rust's standard library loads `libgcc_s.so`, which takes 0.25 ms of the 7 ms that
//! `new_task` needs per task: its initializer queries CPU features, which is slow in virtual
//! machines.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=RUSTC_LINKER");
    let env_equals = |name: &str, value: &str| env::var(name).as_deref() == Ok(value);
    if !env_equals("CARGO_CFG_TARGET_OS", "linux") || !env_equals("CARGO_CFG_TARGET_ENV", "gnu") {
        return;
    }
    // When cross-compiling, the compiler may report the archive of its host architecture.
    let target = env::var("TARGET").unwrap_or_default();
    let Some(machine) = query_compiler("-dumpmachine") else {
        return;
    };
    if architecture(&machine) != architecture(&target) {
        return;
    }
    let Some(archive) = query_compiler("-print-file-name=libgcc_eh.a") else {
        return;
    };
    // If the archive does not exist, the compiler prints its name without a directory.
    let Some(directory) = Path::new(&archive).parent() else {
        return;
    };
    if directory.is_absolute() {
        println!("cargo::rustc-link-search=native={}", directory.display());
        println!("cargo::rustc-link-lib=static:-bundle=gcc_eh");
    }
}

/// Runs the linking compiler with `option` and returns its output.
fn query_compiler(option: &str) -> Option<String> {
    let compiler = env::var_os("RUSTC_LINKER").unwrap_or_else(|| "cc".into());
    let output = Command::new(compiler).arg(option).output().ok()?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The architecture of a target triple such as `x86_64-unknown-linux-gnu`.
fn architecture(machine: &str) -> Option<&str> {
    machine.split('-').next()
}

//! The local counterpart of `bootstrap.sh`: copies this executable to the hosts that lack it.

use crate::child::withhold_variables;
use crate::gate::Gate;
use crate::notice::{Listener, Notice};
use crate::protocol::{MAX_CHUNK, READY};
use crate::supervisor::Failure;
use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use std::collections::HashMap;
use std::io::{self, BufRead, Read as _, Write};
use std::process::{Command, Stdio};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;
use std::{env, fs};
use uuid::Uuid;
use wq_base::helper::Role;
use wq_base::helper::own_executable;
use wq_base::{concurrently, lock};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The prefix of each line that `bootstrap.sh` prints, which distinguishes it from the output of login scripts.
const PREFIX: &str = "work-queue: ";

/// How much longer than usual a host may be silent while this machine compresses the executable for uploading to it.
/// The compression can be slow if this machine is busy.
const COMPRESSION_ALLOWANCE: Duration = Duration::from_secs(30);

const CACHE_REMEDY: &str =
    "choose another directory with `XDG_CACHE_HOME=DIR worker --env XDG_CACHE_HOME`";

pub(super) struct Installer {
    executable: Vec<u8>,
    /// The executable compressed with `gzip`, or `None` if that has failed. It is computed at the first upload.
    compressed: OnceLock<Option<Vec<u8>>>,
    /// The text that is sent to each host's shell: `bootstrap.sh`, and then a call of its function `bootstrap`. The
    /// call's last argument, a unique ID, is appended for each connection.
    script: String,
    /// A semaphore for each remote home directory, which admits one upload at a time. Several hosts may share a home
    /// directory.
    homes: Mutex<HashMap<String, Gate>>,
}

impl Installer {
    /// Reads this executable and prepares the script. `cache`, if given, replaces the hosts' own `XDG_CACHE_HOME`.
    pub(crate) fn new(cache: Option<&str>) -> Result<Self> {
        let executable = own_executable().and_then(fs::read);
        let executable = executable.context("cannot read this executable")?;

        // The copy on a host is named after the version and a hash, because different builds can have the same version.
        let digest = ring::digest::digest(&ring::digest::SHA256, &executable);
        let hash = BASE64_URL_SAFE_NO_PAD.encode(digest.as_ref());

        let script = include_str!("bootstrap.sh");
        let size = executable.len();
        let cache = cache.map(|path| format!("XDG_CACHE_HOME='{}'\n", path.replace('\'', r"'\''")));
        let cache = cache.unwrap_or_default();
        let agent = Role::Agent.as_ref();
        Ok(Self {
            script: format!(
                "{script}{cache}bootstrap {VERSION}-{hash:.16} {size} 'worker {VERSION}' {agent}"
            ),
            executable,
            compressed: OnceLock::new(),
            homes: Mutex::default(),
        })
    }

    /// Starts this program on a host by running `bootstrap.sh` in the host's shell, and uploads the executable if the
    /// script asks for it. Calls `on_login` when the script has started, and returns when the program reports that it
    /// is ready. The output of login scripts is skipped, even if its last line lacks a newline.
    pub(crate) fn start_agent(
        &self,
        stdin: &mut impl Write,
        stdout: &mut impl BufRead,
        listener: &Listener,
        mut on_login: impl FnMut(),
    ) -> Result<()> {
        stdin.write_all(format!("{} {}\n", self.script, Uuid::now_v7()).as_bytes())?;

        // Hosts that share a home directory take turns to upload. A turn is held until this function returns.
        let mut upload_turn = None;
        loop {
            let line = read_line(stdout)?;
            if line.ends_with(READY) {
                return Ok(());
            }

            // The script prints `PREFIX KEYWORD DETAILS`. Any other line yields an empty keyword.
            let (_, message) = line.split_once(PREFIX).unwrap_or_default();
            let (keyword, details) = split_first_word(message);
            match keyword {
                "hello" => on_login(),
                "missing" => {
                    let (home, compression) = split_first_word(details);
                    if upload_turn.is_some() {
                        let has_gzip = compression == "gzip";
                        self.upload(has_gzip, stdin, listener)?;
                    } else {
                        upload_turn = Some(self.gate(home).enter(|| listener(Notice::Waiting)));
                        // Another host may have uploaded during the wait. If not, the script repeats `missing`.
                        stdin.write_all(b"check\n")?;
                    }
                }
                "unwritable" => {
                    let (_, cause) = split_first_word(details);
                    let text =
                        format!("cannot store a copy of this worker ({cause}); {CACHE_REMEDY}");
                    return Err(Failure::permanent(text).into());
                }
                "unusable" => return Err(Failure::permanent(explain_unusable(details)).into()),
                _ => {}
            }
        }
    }

    fn gate(&self, home: &str) -> Gate {
        let mut homes = lock(&self.homes);
        homes
            .entry(home.to_owned())
            .or_insert_with(|| Gate::new(1))
            .clone()
    }

    fn upload(&self, has_gzip: bool, stdin: &mut impl Write, listener: &Listener) -> Result<()> {
        listener(Notice::Connecting(COMPRESSION_ALLOWANCE));
        let compressed = if has_gzip {
            self.compressed
                .get_or_init(|| gzip_in_halves(&self.executable))
                .as_ref()
        } else {
            None
        };
        let (format, bytes) = match compressed {
            Some(bytes) => ("gzip", bytes),
            None => ("plain", &self.executable),
        };

        listener(Notice::Copying(bytes.len()));
        stdin.write_all(format!("{format} {}\n", bytes.len()).as_bytes())?;
        for chunk in bytes.chunks(MAX_CHUNK) {
            stdin.write_all(chunk)?;
            // Report progress after each chunk, so that a slow upload does not make the host count as silent.
            listener(Notice::Waiting);
        }
        Ok(())
    }
}

/// Returns the first word of `text`, and the rest, which may be empty.
fn split_first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

/// Explains why a copy cannot run. `details` has the host's system, such as `Linux/aarch64`, and then the error.
fn explain_unusable(details: &str) -> String {
    let (system, cause) = split_first_word(details);
    let (kernel, processor) = system.split_once('/').unwrap_or_default();

    let own = rustix::system::uname();
    let own_system = format!(
        "{}/{}",
        own.sysname().to_string_lossy(),
        own.machine().to_string_lossy()
    );
    let cause = if system == own_system {
        cause.to_owned()
    } else {
        format!("the host is {system}, and this machine is {own_system}: {cause}")
    };

    let remedy = if cause.contains("Permission denied") {
        format!("its file system may be mounted noexec; {CACHE_REMEDY}")
    } else if kernel == "Linux" {
        format!(
            "install worker {VERSION} there, such as the static build of `scripts/release/archive {processor}-unknown-linux-musl`"
        )
    } else {
        format!("install worker {VERSION} there")
    };
    format!("cannot run a copy of this worker ({cause}); {remedy}")
}

/// Compresses both halves of `bytes` at once. `gzip -d` joins them again.
fn gzip_in_halves(bytes: &[u8]) -> Option<Vec<u8>> {
    let (first, second) = bytes.split_at(bytes.len() / 2);
    let (first, second) = concurrently(|| gzip(first), || gzip(second));
    Some([first?, second?].concat())
}

/// Compresses `bytes` with the fastest level of `gzip`, because on a fast network compression takes longer than the
/// copy.
fn gzip(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut command = Command::new("gzip");
    command.arg("-1").env_remove("GZIP").stderr(Stdio::null());
    withhold_variables(&mut command);
    let mut gzip = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .ok()?;
    let mut stdin = gzip.stdin.take()?;

    let (written, output) =
        concurrently(move || stdin.write_all(bytes), || gzip.wait_with_output());
    let output = output
        .ok()
        .filter(|output| written.is_ok() && output.status.success());
    Some(output?.stdout)
}

/// Reads a line of bounded length, and fails at the end of the input.
pub(super) fn read_line(from: &mut impl BufRead) -> io::Result<String> {
    let mut line = Vec::new();
    match from.take(MAX_CHUNK as u64).read_until(b'\n', &mut line)? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(String::from_utf8_lossy(&line).trim_end().to_owned()),
    }
}

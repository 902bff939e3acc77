use super::control::Control;
use super::spawn::{pipe, spawn, wait_for};
use crate::ExitStatus;
use crate::testing::task;
use nix::sys::signal::{SIGHUP, SIGUSR1, SIGUSR2, SigSet};
use rustix::process::Signal;
use std::ffi::{CStr, CString};
use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::sync::Arc;

#[test]
fn an_early_signal_reaches_the_command_of_its_task_only() {
    let control = Control::new(None, super::suspension::Suspension::new(drop).into());
    let run = |seconds: &CStr| {
        let leader = spawn(c"/bin/sleep", &[c"sleep", seconds], &[], [None; 3]).unwrap();
        control.attach(leader);
        control.reap(leader)
    };
    let cancelled = Arc::new(task("x"));
    control.assign(&cancelled);
    control.signal_task(&cancelled, Signal::TERM);
    assert!(matches!(run(c"5"), ExitStatus::Signal(_)));
    control.assign(&Arc::new(task("y")));
    control.signal_task(&cancelled, Signal::KILL);
    assert_eq!(run(c"0"), ExitStatus::Exit(0));
}

#[test]
fn a_task_is_either_released_or_interrupted() {
    let control = Control::new(None, super::suspension::Suspension::new(drop).into());
    let task = Arc::new(task("x"));
    control.assign(&task);
    assert!(control.try_finish_task());
    control.signal_task(&task, Signal::TERM);
    assert!(!control.is_interrupted());
    control.assign(&task);
    control.signal_task(&task, Signal::TERM);
    assert!(!control.try_finish_task());
}

#[test]
fn a_process_gets_its_streams_arguments_environment_and_session() {
    let (reader, writer) = pipe().unwrap();
    let script = c"echo $0 $A $HOME; read -r _; echo $$ >&2; kill -PIPE $$; echo no";
    let (stdin, gate) = pipe().unwrap();
    let streams = [&stdin, &writer, &writer].map(|stream| Some(stream.as_fd()));
    let pid = spawn(c"/bin/sh", &[c"name", c"-c", script], &[c"A=1"], streams).unwrap();
    assert_eq!(rustix::process::getsid(Some(pid)), Ok(pid));

    drop(gate);
    let status = wait_for(pid).unwrap();
    drop(writer);
    let output = io::read_to_string(File::from(reader)).unwrap();
    let lines: Vec<&str> = output.lines().map(str::trim).collect();
    assert_eq!(lines, ["name 1", &pid.to_string()]);
    assert_eq!(status.terminating_signal(), Some(13));
}

#[test]
fn a_missing_program_is_an_error() {
    let error = spawn(c"/no/such", &[c"x"], &[], [None; 3]).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::NotFound);
}

#[test]
fn commands_receive_signals_that_the_worker_blocks() {
    for signal in [SIGHUP, SIGUSR1, SIGUSR2] {
        SigSet::from(signal).thread_block().unwrap();
        let script = CString::new(format!("kill -{} $$; sleep 9", signal as i32)).unwrap();
        let child = spawn(c"/bin/sh", &[c"sh", c"-c", &script], &[], [None; 3]).unwrap();
        assert_eq!(
            wait_for(child).unwrap().terminating_signal(),
            Some(signal as i32)
        );
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_command_is_found_by_its_stderr() {
    let (stdin, stdin_writer) = pipe().unwrap();
    let (_reader, stderr) = pipe().unwrap();
    let streams = [Some(stdin.as_fd()), None, Some(stderr.as_fd())];
    let pid = spawn(c"/bin/cat", &[c"cat"], &[], streams).unwrap();
    let inode = rustix::fs::fstat(&stderr).unwrap().st_ino;
    assert_eq!(super::session::find_by_stderr(inode), Some(pid));
    drop(stdin_writer);
    wait_for(pid).unwrap();
}

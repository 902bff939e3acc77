//! Keeps this process's passwords from other processes.

/// The environment variable that carries the original arguments when the process re-executes itself to hide their
/// passwords from `ps`.
pub const CONCEALED: &str = "WORK_QUEUE_CONCEALED";

/// Prevents other processes of the same user, especially a worker's commands, from reading passwords in this process's
/// memory and environment. It does so by marking the process as not dumpable. The commands themselves remain
/// inspectable, because `exec` resets that mark.
pub fn disable_process_inspection() {
    #[cfg(target_os = "linux")]
    // The call cannot fail with these arguments, and nothing depends on its result.
    let _ = rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable);
}

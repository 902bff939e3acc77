//! Keeps this process's passwords from other processes.

/// The environment variable that carries the original arguments when the process re-executes itself to hide their
/// passwords from `ps`.
pub const CONCEALED: &str = "WORK_QUEUE_CONCEALED";

/// RabbitMQ's default credentials, which are not masked in the process's arguments. They are public, so hiding them is
/// not worth the millisecond that re-executing the process takes.
const DEFAULT_CREDENTIALS: &str = "guest:guest";

const MASK: &str = "***";

/// Prevents other processes of the same user, especially a worker's commands, from reading passwords in this process's
/// memory and environment. It does so by marking the process as not dumpable. The commands themselves remain
/// inspectable, because `exec` resets that mark.
pub fn disable_process_inspection() {
    #[cfg(target_os = "linux")]
    // The call cannot fail with these arguments, and nothing depends on its result.
    let _ = rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable);
}

/// Masks everything in `url` that could belong to the password, even if an unencoded `@` or `#`
/// makes the URL invalid.
pub fn without_password(url: &str) -> String {
    match split_at_password(url) {
        Some((scheme, user, address)) => format!("{scheme}://{user}:{MASK}@{address}"),
        None => url.to_owned(),
    }
}

/// Returns the scheme, user and address of a URL whose password is a secret.
fn split_at_password(url: &str) -> Option<(&str, &str, &str)> {
    let (scheme, rest) = url.split_once("://")?;
    let (credentials, address) = rest.rsplit_once('@')?;
    if credentials == DEFAULT_CREDENTIALS {
        return None;
    }

    let (user, _) = credentials.split_once(':')?;
    Some((scheme, user, address))
}

//! The values of `--generate`.

use clap::ValueEnum;

/// A file that a binary can generate about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Generate {
    /// Completions for bash
    CompleteBash,
    /// Completions for zsh
    CompleteZsh,
    /// Completions for fish
    CompleteFish,
    /// Manual page
    Man,
}

impl Generate {
    /// Returns the path below `share` where shells and `man` expect the file for the binary `name`.
    pub(super) fn path(self, name: &str) -> String {
        match self {
            Self::CompleteBash => format!("bash-completion/completions/{name}"),
            Self::CompleteZsh => format!("zsh/site-functions/_{name}"),
            Self::CompleteFish => format!("fish/vendor_completions.d/{name}.fish"),
            Self::Man => format!("man/man1/{name}.1"),
        }
    }
}

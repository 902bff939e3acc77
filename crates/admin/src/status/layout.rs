//! The kinds of output that the text of `worker status` is fitted to.

/// How much space the text of `worker status` may take.
#[derive(Clone, Copy)]
pub(crate) enum Layout {
    /// A pipe or a file: nothing is shortened.
    Unlimited,
    /// A terminal in which the status is printed once and may scroll. All workers are listed, but
    /// only the oldest tasks.
    Scrolling { width: usize },
    /// A terminal with `--watch`: the status must fit on one screen, and has a progress bar.
    Live { width: usize, height: usize },
}

impl Layout {
    pub(crate) fn width(self) -> usize {
        match self {
            Self::Unlimited => usize::MAX,
            Self::Scrolling { width } | Self::Live { width, .. } => width,
        }
    }
}

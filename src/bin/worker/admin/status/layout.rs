//! The kinds of output that a status is fitted to.

/// The space that the text may take.
#[derive(Clone, Copy)]
pub enum Layout {
    /// A pipe or a file: nothing is shortened.
    Unlimited,
    /// A terminal that may scroll. All workers are listed, but only the oldest tasks.
    Scrolling { width: usize },
    /// One screen, with a progress bar.
    Live { width: usize, height: usize },
}

impl Layout {
    pub fn width(self) -> usize {
        match self {
            Self::Unlimited => usize::MAX,
            Self::Scrolling { width } | Self::Live { width, .. } => width,
        }
    }
}

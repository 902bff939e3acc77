//! The values of `--queue-type`.

use crate::queues::QueueType;
use clap::ValueEnum;
use clap::builder::PossibleValue;

impl ValueEnum for QueueType {
    fn value_variants<'a>() -> &'a [Self] {
        &[Self::Classic, Self::Quorum]
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(match self {
            Self::Classic => PossibleValue::new("classic").help("On one node"),
            Self::Quorum => {
                PossibleValue::new("quorum").help("Synced to disk, and replicated in a cluster")
            }
        })
    }
}

//! The values of `--log-format` and `--color`.

use crate::output::{Color, LogFormat};
use clap::ValueEnum;
use clap::builder::PossibleValue;

impl ValueEnum for LogFormat {
    fn value_variants<'a>() -> &'a [Self] {
        &[Self::Text, Self::Json]
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(match self {
            Self::Text => PossibleValue::new("text").help("Human-readable lines"),
            Self::Json => PossibleValue::new("json").help("One JSON object per line, on stdout"),
        })
    }
}

impl ValueEnum for Color {
    fn value_variants<'a>() -> &'a [Self] {
        &[Self::Auto, Self::Always, Self::Never]
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(match self {
            Self::Auto => {
                PossibleValue::new("auto").help("On a terminal, unless `NO_COLOR` is set")
            }
            Self::Always => PossibleValue::new("always").help("Even in files and pipes"),
            Self::Never => PossibleValue::new("never").help("No colours"),
        })
    }
}

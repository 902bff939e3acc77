//! Parses an option whose value is one of a few words.

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::{Arg, Command, Error};
use std::ffi::OsStr;

/// Each value of an option, with its word and its help, which may be empty.
///
/// This takes the place of clap's `ValueEnum`, which only the crate that defines `T` could implement.
#[derive(Clone)]
pub struct Choices<T: 'static>(pub &'static [(T, &'static str, &'static str)]);

impl<T: Copy> Choices<T> {
    /// Returns the value that the word `given` stands for.
    pub fn value_of(&self, given: &str) -> Option<T> {
        let (value, ..) = self.0.iter().find(|(_, word, _)| *word == given)?;
        Some(*value)
    }

    fn words(&self) -> impl Iterator<Item = PossibleValue> {
        self.0.iter().map(|&(_, word, help)| match help {
            "" => PossibleValue::new(word),
            _ => PossibleValue::new(word).help(help),
        })
    }
}

impl<T: Copy + Send + Sync> TypedValueParser for Choices<T> {
    type Value = T;

    fn parse_ref(&self, command: &Command, arg: Option<&Arg>, given: &OsStr) -> Result<T, Error> {
        // A word that is not UTF-8 gets the same error as any other unknown word.
        let given = given.to_string_lossy().into_owned();
        let given = PossibleValuesParser::new(self.words()).parse(command, arg, given.into())?;

        self.value_of(&given)
            .ok_or_else(|| Error::new(ErrorKind::InvalidValue))
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(self.words()))
    }
}

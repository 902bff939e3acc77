//! Placeholders in a command's arguments, and shell lines.
//!
//! This crate knows a task only as bytes, and runs nothing. Start reading at `parse`.
//!
//! `parse` finds the placeholders once, and `expand` fills them for each task with its `values`, which `fields` and
//! `path` help to select. `line` compiles a shell command line, and `display` shows the result to users. `tag` fills
//! the tag of printed output, and `output_name` the file name of `--output`. `shell`, `literal`, `hints` and
//! `unfilled` catch command lines that would not do what the user means, with the help of `quoting`. `surprises` and
//! `quoted_columns` catch inputs that the command would misread, and `group` the commands that cannot take several inputs.

mod braces;
mod display;
mod expand;
mod fields;
mod group;
mod hints;
mod line;
mod literal;
mod output_name;
mod parse;
mod passed_values;
mod path;
mod quoted_columns;
mod quoting;
mod rules;
mod shell;
mod surprises;
mod tag;
mod unfilled;
mod values;

pub use display::CommandDisplay;
pub use expand::Arguments;
pub use group::{group_mistake, inline_script_mistake, parameter_mistake};
pub use hints::{lacks_positions, literal_placeholder_hint, log_dir_hint};
pub use line::{
    Dialect, EXECUTABLE_VARIABLE, Evaluation, FixedRedirection, GuardedScript, Line,
    UNNAMED_PIPE_FAILURE, Variable, fixed_redirections, guard, is_guarded, take_pipe_failure,
};
pub use literal::{
    has_placeholder_in_name, literal_first_value, negative_position, unfilled_position,
    writes_to_literal_out,
};
pub use output_name::{OUT_COLUMN, unreplaced_out_warning};
pub use parse::{OutputTemplate, Syntax};
pub use quoted_columns::UsedColumns;
pub use quoting::{expanded_text, unquoted_text};
pub use rules::Rules;
pub use shell::{ScriptMistake, inline_script, is_shell, script_mistake};
pub use surprises::Surprises;
pub use tag::{Tag, TagTemplate};
pub use unfilled::{Invocation, Suspects, Unfilled};
pub use values::{ARGUMENT_OVERHEAD, Input};

#[cfg(test)]
mod tests;

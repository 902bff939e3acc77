//! Refuses a command such as `sh -c 'gzip "$@"' {}`, whose script would miss the input that becomes its `$0`.

use super::TypedLine;
use crate::consume::CommandArgs;
use wq_base::{Fault, Kind};
use wq_template::inline_script;

const LACKS_NAME: &str = "the first word after a shell's script becomes the script's name, `$0`, so the script would \
    miss that input; if you mean that, end the script with ` # $0`; otherwise put `sh` after the script, as in \
    `sh -c SCRIPT sh {}`";

pub fn check(command: &CommandArgs, line: &TypedLine) -> Result<(), Fault> {
    if !command.lacks_script_name() {
        return Ok(());
    }
    let Some(at) = inline_script(line.command()) else {
        return Err(Fault::new(Kind::Usage, LACKS_NAME));
    };

    let mut corrected = line.command().to_vec();
    corrected.insert(at + 1, "sh".into());
    Err(line.clone().with_command(corrected).refusal(LACKS_NAME))
}

//! Manual pages.

use super::definition::is_heading;
use clap::Command;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};
use std::io;

/// Renders the manual page of `command`, in roff with the `man` macros. The preformatted `sections` come last.
pub(super) fn manual(command: Command, sections: &str) -> io::Result<String> {
    let mut subcommands = subcommand_sections(&command, command.get_name())?;
    if !subcommands.is_empty() {
        subcommands.insert_str(0, ".SH SUBCOMMANDS\n");
    }

    // The empty date must be quoted, or the later fields of the page's `.TH` title line shift left.
    let man = Man::new(command).date("\"\"").manual("User Commands");
    let parts = [
        head(&man)?,
        options(&man)?,
        subcommands,
        closing_sections(sections),
    ];

    let page = parts.concat().replace(r"\(bu", "-");
    Ok(page.split_inclusive('\n').map(with_code).collect())
}

/// The title, name, synopsis and description.
fn head(man: &Man) -> io::Result<String> {
    let mut head = Vec::new();
    man.render_title(&mut head)?;

    // Turn off hyphenation and justification, so that options, URLs and examples can be copied. The requests `.nh` and
    // `.ad l` are not enough: from groff 1.23 on, each paragraph resets both settings from `HY` and `AD`.
    head.extend_from_slice(b".nr HY 0\n.ds AD l\n.nh\n.ad l\n");

    man.render_name_section(&mut head)?;
    man.render_synopsis_section(&mut head)?;
    man.render_description_section(&mut head)?;
    Ok(String::from_utf8_lossy(&head).into_owned())
}

fn options(man: &Man) -> io::Result<String> {
    let mut options = Vec::new();
    man.render_options_section(&mut options)?;

    // The headings of `--help` become subsections of `OPTIONS`.
    let options = String::from_utf8_lossy(&options).replace("\n.SH ", "\n.SS ");
    Ok(options.replacen("\n.SS OPTIONS", "\n.SH OPTIONS", 1))
}

/// The sections that follow the options in `--help`.
fn closing_sections(sections: &str) -> String {
    let mut roff = Roff::new();
    for line in sections.lines() {
        if is_heading(line) {
            let heading = line.trim_end_matches(':').to_uppercase();
            // Start the section without indentation (`in 0`) and without line filling (`nf`), because its text is
            // preformatted.
            roff.control("SH", [heading.as_str()])
                .control("in", ["0"])
                .control("nf", []);
        } else {
            roff.text([roman(line)]);
        }
    }
    roff.render()
}

/// Sets text between backticks in bold.
fn with_code(line: &str) -> String {
    let parts = line
        .split('`')
        .enumerate()
        .map(|(number, part)| match number % 2 {
            0 => part.to_owned(),
            _ => format!(r"\fB{part}\fR"),
        });
    parts.collect()
}

/// Renders a subsection for each subcommand of `parent`. `path` is the command line that invokes `parent`.
fn subcommand_sections(parent: &Command, path: &str) -> io::Result<String> {
    let mut page = String::new();
    for subcommand in parent.get_subcommands() {
        let path = format!("{path} {}", subcommand.get_name());
        let man = Man::new(subcommand.clone().disable_help_flag(true));

        let mut section = Vec::new();
        man.render_description_section(&mut section)?;
        man.render_options_section(&mut section)?;

        let section = String::from_utf8_lossy(&section).replace(".SH OPTIONS\n", "");
        let section = section.replace(".SH DESCRIPTION", &format!(".SS \"{path}\""));
        // The `man` macros have no heading level below a subsection, so these headings become italic lines.
        page += &section.replace("\n.SH ", "\n.PP\n.I ");
        page += &subcommand_sections(subcommand, &path)?;
    }
    Ok(page)
}

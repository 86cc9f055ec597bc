//! Completions and the manual page.

use std::io::{self, Write};

use clap::{Arg, CommandFactory};
use clap_complete::Shell;
use clap_mangen::Man;

use crate::cli::Cli;
use crate::client::CliResult;

pub(super) fn completions(shell: Shell) -> CliResult {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "gossip", &mut script);
    Ok(io::stdout().write_all(&script)?)
}

/// Prints one page with all commands and their options.
pub(super) fn manual() -> CliResult {
    Ok(io::stdout().write_all(&page()?)?)
}

fn page() -> io::Result<Vec<u8>> {
    let mut command = Cli::command();
    command.build();
    let mut page = Vec::new();
    let main = Man::new(command.clone());
    main.render_title(&mut page)?;
    main.render_name_section(&mut page)?;
    main.render_synopsis_section(&mut page)?;
    main.render_description_section(&mut page)?;
    writeln!(page, ".SH COMMANDS")?;
    describe(&command, &mut page)?;
    writeln!(
        page,
        ".SH EXIT STATUS\n0: success. 1: the request failed, or nothing was found. 2: invalid \
         arguments. 3: the agent is unreachable. `gossip lease` exits with the status of its \
         command, or 124: timeout. 125: lease lost. 126: cannot run. 127: not found."
    )?;
    Ok(page)
}

/// Renders each subcommand with its usage, options and examples. The alias `keys` is skipped.
fn describe(command: &clap::Command, page: &mut Vec<u8>) -> io::Result<()> {
    for command in command.get_subcommands().filter(|it| !["help", "keys"].contains(&it.get_name()))
    {
        let mut section = Vec::new();
        // They are the same for all commands.
        let hide = |option: Arg| {
            let is_common = ["help", "version"].contains(&option.get_id().as_str());
            if is_common { option.hide(true) } else { option }
        };
        let manual = Man::new(command.clone().mut_args(hide));
        manual.render_synopsis_section(&mut section)?;
        manual.render_description_section(&mut section)?;
        manual.render_options_section(&mut section)?;
        if let Some(text) = command.get_after_long_help() {
            // Unescaped, these would be typeset as a hyphen and as curly quotes, which a shell rejects.
            let text = text.to_string().replace('-', "\\-").replace('\'', "\\(aq");
            writeln!(section, ".PP\n.nf\n{text}\n.fi")?;
        }
        let name = command.get_bin_name().unwrap_or(command.get_name());
        let section = String::from_utf8_lossy(&section);
        let section =
            section.lines().filter(|line| !line.starts_with(".ie") && !line.starts_with(".el"));
        writeln!(page, ".SS \"{name}\"")?;
        for line in section {
            writeln!(page, "{}", if line.starts_with(".SH") { ".PP" } else { line })?;
        }
        describe(command, page)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn man_page_has_all_commands_and_options() {
        let page = String::from_utf8(page().unwrap()).unwrap();
        for text in
            ["gossip members", "gossip kv set", "gossip seal promote", "\\-\\-ttl", "EXIT STATUS"]
        {
            assert!(page.contains(text), "{text}");
        }
    }

    #[test]
    fn man_page_has_examples_and_command_groups() {
        let page = String::from_utf8(page().unwrap()).unwrap();
        for text in ["gossip lease backup \\-\\- ./backup.sh", "the last write wins"] {
            assert!(page.contains(text), "{text}");
        }
    }

    #[test]
    fn command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}

//! The commands, flags and variables that a program names in its help.

use std::path::Path;
use std::process::Command;

use super::Interface;

impl Interface {
    /// Adds a command and all below it. `path` is the program's name, followed by subcommands.
    pub fn add_help(&mut self, program: &Path, path: &str) {
        let output = Command::new(program).args(path.split(' ').skip(1)).arg("--help").env_clear().output().unwrap();
        assert!(output.status.success(), "{path} --help: {}", String::from_utf8_lossy(&output.stderr));
        let help = String::from_utf8(output.stdout).unwrap();
        self.add(format!("command {path}"));
        // Descriptions are indented further.
        for line in help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --")) {
            let words = line.trim_start().split(' ').take_while(|word| word.starts_with('-'));
            for flag in words.filter_map(|word| word.split([',', '[', '=', '.']).next()) {
                if !["-h", "--help"].contains(&flag) {
                    self.add(format!("flag {path} {flag}"));
                }
            }
        }
        for variable in help.split("[env: ").skip(1).filter_map(|rest| rest.split(['=', ']']).next()) {
            self.add(format!("variable {path} {variable}"));
        }
        let commands = help.lines().skip_while(|line| *line != "Commands:").skip(1);
        for name in commands.map_while(|line| line.strip_prefix("  ")?.split(' ').next()) {
            if !["", "help"].contains(&name) {
                self.add_help(program, &format!("{path} {name}"));
            }
        }
    }
}

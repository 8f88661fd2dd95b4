//! Follows a page of the manual as a reader does: in order, in one shell, in an empty folder.
//!
//! A block `yaml,NAME.yaml` is saved under that name, and a block `sh,walk` is run. If a `text,output` follows, it has every line
//! of both outputs. There, `…` stands for any text within a line, and times, ids and sizes may differ, but not a single digit.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::ChildStdout;

use crate::command::Program;
use crate::documents::{Block, blocks};

/// Printed after each block, to tell their outputs apart.
const END_OF_BLOCK: &str = "=== end of block ===";
/// Printed for the command that ends the shell. The output itself stays open while a program runs in the background.
const FAILED: &str = "=== failed:";

/// The blocks of a page.
pub struct Walk {
    page: String,
    blocks: Vec<Block>,
}

/// Kills the shell and all that it has started when it is dropped.
struct Group(u32);

impl Walk {
    /// Of the page with this name and text.
    pub fn of(page: &str, text: &str) -> Self {
        Self { page: page.to_owned(), blocks: blocks(text) }
    }

    /// Has `bash` run `preparation` and then the page, and prints each block with its output and time. A command that fails, or a block
    /// that exceeds `deadline`, ends the walk. A wrong output does not, and the error lists them all.
    pub async fn follow(&self, bash: Program, preparation: &str, deadline: Duration) -> Result<()> {
        ensure!(self.blocks.iter().any(|block| block.tag == "walk"), "{} has no block sh,walk", self.page);
        let folder = tempfile::tempdir()?;
        let script = folder.path().join("walk.sh");
        std::fs::write(&script, self.script(preparation))?;
        let mut shell = bash.args([script]).in_own_group().spawn()?;
        let _group = shell.id().map(Group);
        let mut lines = BufReader::new(shell.stdout.take().context("the shell has no output")?).lines();
        let mut faults = Vec::new();
        for (index, block) in self.blocks.iter().enumerate().filter(|(_, block)| block.tag == "walk") {
            let (place, began, mut output) = (format!("{}:{}", self.page, block.line), Instant::now(), String::new());
            println!("--- {place}\n{}", block.text.trim_end());
            let ended = tokio::time::timeout(deadline, read_block(&mut lines, &mut output)).await;
            println!("--- {:.1?}", began.elapsed());
            if let Err(error) = ended.with_context(|| format!("not ended within {deadline:?}")).and_then(|read| read) {
                faults.push(format!("{place}: {error}, after printing\n{output}"));
                break;
            }
            let shown = self.blocks.get(index + 1).filter(|next| next.tag == "output");
            if let Some(shown) = shown.filter(|shown| !is_as_shown(&shown.text, &output)) {
                faults.push(format!("{place} prints\n{output}but the page shows\n{}", shown.text));
            }
        }
        ensure!(faults.is_empty(), "{}", faults.join("\n"));
        Ok(())
    }

    fn script(&self, preparation: &str) -> String {
        let mut script = format!(
            "exec </dev/null 2>&1\nset -euo pipefail\ntrap 'echo \"{FAILED} $? from $BASH_COMMAND\"' EXIT\ncd \"${{0%/*}}\"\n{preparation}\n"
        );
        for Block { tag, text, .. } in &self.blocks {
            if tag == "walk" {
                script += &format!("{text}echo '{END_OF_BLOCK}'\n");
            } else if tag.ends_with(".yaml") {
                script += &format!("cat >{tag} <<'{END_OF_BLOCK}'\n{text}{END_OF_BLOCK}\n");
            }
        }
        script
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // It fails if all have ended.
        let _ = std::process::Command::new("kill").args(["-KILL", "--", &format!("-{}", self.0)]).output();
    }
}

async fn read_block(lines: &mut Lines<BufReader<ChildStdout>>, output: &mut String) -> Result<()> {
    while let Some(line) = lines.next_line().await? {
        if let Some(rest) = line.strip_suffix(END_OF_BLOCK) {
            output.push_str(rest);
            return Ok(());
        }
        println!("    {line}");
        if let Some((_, what)) = line.split_once(FAILED) {
            bail!("exit code{what}");
        }
        output.push_str(&format!("{line}\n"));
    }
    bail!("the shell has ended")
}

fn is_as_shown(shown: &str, output: &str) -> bool {
    shown.lines().count() == output.lines().count()
        && shown.lines().zip(output.lines()).all(|(shown, line)| matches(&masked(shown), &masked(line)))
}

/// With single spaces, and `#` for each word of several characters that has a digit.
fn masked(line: &str) -> String {
    let letters: Vec<char> = line.split_whitespace().collect::<Vec<_>>().join(" ").chars().collect();
    let is_of_word = |letter: &char| letter.is_ascii_alphanumeric() || *letter == '.';
    let words = letters.chunk_by(|one, next| is_of_word(one) && is_of_word(next));
    words
        .flat_map(|word| if word.len() > 1 && word.iter().any(char::is_ascii_digit) { &['#'][..] } else { word })
        .collect()
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, pattern)) = pattern.split_once('…') else { return pattern == text };
    let Some(text) = text.strip_prefix(start) else { return false };
    (0..=text.len()).filter_map(|skipped| text.get(skipped..)).any(|rest| matches(pattern, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_sizes_may_differ_but_not_words_counts_or_lines() {
        let shown = "a-5f1c.backup   912  pvc-… sessions 1,\n";
        assert!(is_as_shown(shown, "a-77ab.backup 1.5Ki pvc-abcd-12 sessions 1,\n"));
        for (right, wrong) in [("a-", "b-"), ("1,", "0,"), ("\n", "\nmore\n"), ("912", "none")] {
            assert!(!is_as_shown(shown, &shown.replace(right, wrong)), "{wrong}");
        }
    }

    #[tokio::test]
    async fn every_wrong_output_is_reported_and_a_failed_command_ends_the_walk() {
        let step = |commands: &str, shown: &str| format!("```sh,walk\n{commands}\n```\n```text,output\n{shown}\n```\n");
        let page = [
            "```yaml,a.yaml\na: $b\n```\n".to_owned(),
            step("cat a.yaml; B=two", "a: $b"),
            step("echo $A", "first"),
            step("echo $B >&2", "second"),
            step("sleep 100 & false", ""),
            step("echo late", "never"),
        ];
        let walk = Walk::of("page", &page.concat());
        let error = walk.follow(Program::new("bash"), "A=one", Duration::from_secs(60)).await.unwrap_err();
        let faults = "page:10 prints\none\nbut the page shows\nfirst\n\npage:16 prints\ntwo\nbut the page shows\nsecond\n\n\
                      page:22: exit code 1 from false, after printing\n";
        assert_eq!(error.to_string(), faults);
    }
}

//! The code blocks of the documentation whose commands are tested.
//!
//! The first word after the fence is the language, the second tells the test what to do: `sh,local` runs on this
//! machine, `sh,cluster` on the local Kubernetes where possible, `sh,parsed` is only parsed, and `text,output` is the
//! expected output of the `local` block before it. The `local` blocks of a page run in order in one shell, and must
//! stop every program that they start. `sh,walk` is run by [`crate::walk`].

/// A code block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    /// The second word after the fence; may be empty.
    pub tag: String,
    /// The lines between the fences.
    pub text: String,
    /// Line number of the fence, from 1.
    pub line: usize,
}

/// The code blocks of a page, in order.
pub fn blocks(page: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut open: Option<Block> = None;
    for (index, line) in page.lines().enumerate() {
        match (line.strip_prefix("```"), open.as_mut()) {
            (Some(info), None) => {
                let tag = info.split_once(',').map(|(_, tag)| tag.trim().to_owned()).unwrap_or_default();
                open = Some(Block { tag, text: String::new(), line: index + 1 });
            }
            (Some(_), Some(_)) => blocks.extend(open.take()),
            (None, Some(block)) => {
                block.text.push_str(line);
                block.text.push('\n');
            }
            (None, None) => {}
        }
    }
    blocks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_have_their_tag_and_their_line() {
        let found = blocks("a\n```sh,local\nls\n```\n```yaml\nb: 1\n```\n");
        let block = |tag: &str, text: &str, line| Block { tag: tag.to_owned(), text: text.to_owned(), line };
        assert_eq!(found, [block("local", "ls\n", 2), block("", "b: 1\n", 5)]);
    }
}

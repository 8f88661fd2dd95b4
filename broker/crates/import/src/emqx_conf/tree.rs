//! EMQX's settings as a tree, in which each knows where it was written.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};

use crate::translation::{Placed, is_among};

pub(super) const MILLISECONDS: &[(&str, u64)] =
    &[("", 1), ("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
pub(super) const BYTES: &[(&str, u64)] =
    &[("", 1), ("b", 1), ("k", 1 << 10), ("kb", 1 << 10), ("m", 1 << 20), ("mb", 1 << 20), ("gb", 1 << 30)];
pub(super) const COUNT: &[(&str, u64)] = &[("", 1)];
/// The most characters of a key in a note.
const KEY_CHARACTERS_MAX: usize = 200;

/// A setting, or a section.
#[derive(Clone)]
pub(super) struct Node {
    pub file: Rc<Path>,
    pub line: usize,
    /// Its whole key, once the tree is complete.
    pub key: String,
    pub content: Content,
}

#[derive(Clone)]
pub(super) enum Content {
    Null,
    /// Without quotes, so it may be a number or a truth value.
    Word(String),
    Text(String),
    List(Vec<Node>),
    Object(BTreeMap<String, Node>),
    /// `${PATH}`. This and the next two are gone after `hocon::resolve`.
    Reference(String),
    /// Values that stand side by side.
    Joined(Vec<Node>),
    /// Values of one key that cannot be merged before their references are known.
    Layered(Vec<Node>),
}

impl Placed for Node {
    fn place(&self) -> (&Path, usize, &str) {
        (&self.file, self.line, &self.key)
    }
}

impl Node {
    pub(super) fn empty(file: &Path, line: usize, key: &str) -> Node {
        Node { file: file.into(), line, key: key.to_owned(), content: Content::Object(BTreeMap::new()) }
    }

    /// Another value at the same place.
    pub(super) fn with(&self, content: Content) -> Node {
        Node { file: self.file.clone(), line: self.line, key: self.key.clone(), content }
    }

    /// An object that has this value at that path.
    pub(super) fn below(self, path: Vec<String>) -> Node {
        path.into_iter()
            .rev()
            .fold(self, |inner, key| inner.with(Content::Null).with(Content::Object([(key, inner)].into())))
    }

    /// Lays a later value over this one. Numbers as keys count the items of a list from 1.
    pub(super) fn merge(&mut self, later: Node) {
        let is_open =
            |node: &Node| matches!(node.content, Content::Reference(_) | Content::Joined(_) | Content::Layered(_));
        let (must_wait, is_indexed) = (is_open(&later) || is_open(self) && later.is_object(), later.is_indexed());
        match (&mut self.content, later) {
            (Content::Layered(layers), later) if must_wait => layers.push(later),
            (_, later) if must_wait => {
                let earlier = std::mem::replace(self, later.with(Content::Null));
                self.content = Content::Layered(vec![earlier, later]);
            }
            (Content::Object(fields), Node { content: Content::Object(further), .. }) => {
                for (key, value) in further {
                    match fields.get_mut(&key) {
                        Some(earlier) => earlier.merge(value),
                        None => drop(fields.insert(key, value)),
                    }
                }
            }
            (Content::List(items), later) if is_indexed => {
                for (number, value) in later.into_numbered() {
                    match items.get_mut(number.wrapping_sub(1)) {
                        Some(earlier) => earlier.merge(value),
                        None => items.push(value),
                    }
                }
            }
            (_, later) => *self = later,
        }
    }

    /// Gives each setting its whole key.
    pub(super) fn name(&mut self, key: String) {
        match &mut self.content {
            Content::Object(fields) => fields.iter_mut().for_each(|(name, field)| field.name(joined(&key, name))),
            Content::List(items) => {
                (1_usize..).zip(items).for_each(|(number, item)| item.name(joined(&key, &number.to_string())))
            }
            _ => {}
        }
        self.key = key;
    }

    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, &Node)> {
        let fields = if let Content::Object(fields) = &self.content { Some(fields) } else { None };
        fields.into_iter().flatten().map(|(key, value)| (key.as_str(), value))
    }

    pub(super) fn get(&self, path: &str) -> Option<&Node> {
        path.split('.').try_fold(self, |node, key| match &node.content {
            Content::Object(fields) => fields.get(key),
            _ => None,
        })
    }

    /// Whether the setting at this path is one of the words that spaces separate.
    pub(super) fn has(&self, path: &str, words: &str) -> bool {
        self.get(path).is_some_and(|node| node.is(words))
    }

    pub(super) fn is(&self, words: &str) -> bool {
        matches!(&self.content, Content::Word(text) | Content::Text(text) if is_among(text, words))
    }

    pub(super) fn is_object(&self) -> bool {
        matches!(self.content, Content::Object(_))
    }

    pub(super) fn is_empty(&self) -> bool {
        match &self.content {
            Content::Word(text) | Content::Text(text) => text.is_empty(),
            Content::List(items) => items.is_empty(),
            _ => self.fields().all(|(_, field)| field.is_empty()),
        }
    }

    pub(super) fn is_disabled(&self) -> bool {
        self.has("enable", "false") || self.has("enabled", "false") || self.is("marked_for_deletion")
    }

    /// Removes a setting. `null` stands for its default.
    pub(super) fn take(&mut self, path: &str) -> Option<Node> {
        let Content::Object(fields) = &mut self.content else { return None };
        match path.split_once('.') {
            Some((first, rest)) => fields.get_mut(first)?.take(rest),
            None => fields.remove(path).filter(|node| !matches!(node.content, Content::Null)),
        }
    }

    /// The same for one that means nothing if it is empty.
    pub(super) fn take_filled(&mut self, path: &str) -> Option<Node> {
        self.take(path).filter(|node| !node.is_empty())
    }

    pub(super) fn required(&mut self, path: &str) -> Result<Node> {
        self.take_filled(path).with_context(|| format!("it has no `{path}`; if a variable sets that, give --env-file"))
    }

    pub(super) fn section(&mut self, path: &str) -> Node {
        self.take(path).unwrap_or_else(|| Node::empty(&self.file, self.line, &joined(&self.key, path)))
    }

    pub(super) fn text_or(&mut self, path: &str, default: &str) -> Node {
        self.take(path).unwrap_or_else(|| self.section(path).with(Content::Text(default.to_owned())))
    }

    /// Removes the settings that spaces separate.
    pub(super) fn discard(&mut self, paths: &str) {
        paths.split(' ').for_each(|path| drop(self.take(path)));
    }

    /// Removes a setting that is one of these words, of which the first is the default.
    pub(super) fn choice(&mut self, path: &str, words: &'static str) -> Result<&'static str> {
        let setting = self.take(path);
        let is_chosen = |word: &&str| {
            setting.as_ref().is_none_or(|one| one.text().is_ok_and(|text| text.eq_ignore_ascii_case(word)))
        };
        words
            .split(' ')
            .find(is_chosen)
            .with_context(|| format!("`{}` must be one of {}", joined(&self.key, path), words.replace(' ', ", ")))
    }

    pub(super) fn flag(&mut self, path: &str, default: bool) -> Result<bool> {
        Ok(self.choice(path, if default { "true false" } else { "false true" })? == "true")
    }

    /// Fails if a setting has not been taken, since it may restrict clients.
    pub(super) fn finish(&self) -> Result<()> {
        match self.fields().find(|(_, field)| !field.is_empty()) {
            Some((_, field)) if field.is_object() => field.finish(),
            Some((_, field)) => bail!("`{}` has no equivalent, and may restrict clients", field.key),
            None => Ok(()),
        }
    }

    /// Fails unless it is an object that can stand for an item of a list.
    pub(super) fn check_item(&self) -> Result<()> {
        ensure!(self.is_object(), "it is not an object of HOCON");
        ensure!(
            self.fields().all(|(key, _)| key.parse::<usize>().is_err()),
            "a variable or a key counts its items, as with `__1__`, but it is no list; write it with brackets, as {} = [{{ … }}]",
            self.key
        );
        Ok(())
    }

    pub(super) fn text(&self) -> Result<&str> {
        match &self.content {
            Content::Word(text) | Content::Text(text) => Ok(text),
            _ => bail!("`{}` must be a text", self.key),
        }
    }

    pub(super) fn amount(&self, units: &[(&str, u64)]) -> Result<u64> {
        amount(self.text()?, units)
            .with_context(|| format!("`{}` must be a number, with one of EMQX's units if it has any", self.key))
    }

    /// The items of a list. EMQX takes a single one for a list too.
    pub(super) fn into_items(self) -> Vec<Node> {
        match self.content {
            Content::List(items) => items,
            _ if self.is_indexed() => self.into_numbered().into_values().collect(),
            _ => vec![self],
        }
    }

    /// The value as JSON, in which `convert` has seen each text.
    pub(super) fn to_json(&self, convert: &impl Fn(&str) -> Result<String>) -> Result<Value> {
        match &self.content {
            Content::Word(word) if let Ok(value @ (Value::Bool(_) | Value::Number(_))) = word.parse::<Value>() => {
                Ok(value)
            }
            Content::Word(text) | Content::Text(text) => Ok(json!(convert(text)?)),
            Content::List(items) => items.iter().map(|item| item.to_json(convert)).collect(),
            Content::Object(_) => self.fields().map(|(key, field)| Ok((key, field.to_json(convert)?))).collect(),
            _ => Ok(Value::Null),
        }
    }

    pub(super) fn plain(&self) -> Value {
        self.to_json(&|text| Ok(text.to_owned())).unwrap_or_default()
    }

    fn is_indexed(&self) -> bool {
        self.is_object()
            && self.fields().all(|(key, _)| key.parse::<usize>().is_ok_and(|number| number.to_string() == key))
    }

    fn into_numbered(self) -> BTreeMap<usize, Node> {
        let Content::Object(fields) = self.content else { return BTreeMap::new() };
        fields.into_iter().filter_map(|(key, value)| Some((key.parse().ok()?, value))).collect()
    }
}

/// A number with units, such as `1h30m`. `infinity` is the largest.
pub(super) fn amount(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    if text == "infinity" {
        return Some(u64::MAX);
    }
    let is_digit = |letter: char| letter.is_ascii_digit() || letter == '.';
    let (mut scanner, mut sum) = (super::scanner::Scanner { rest: text.trim(), line: 0 }, None);
    while !scanner.rest.is_empty() {
        let number: f64 = scanner.take_while(is_digit).parse().ok()?;
        let unit = scanner.take_while(|letter| !is_digit(letter)).trim();
        *sum.get_or_insert(0.0) += number * units.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit))?.1 as f64;
    }
    sum.map(|sum| sum as u64)
}

fn joined(section: &str, key: &str) -> String {
    section.chars().chain((!section.is_empty()).then_some('.')).chain(key.chars()).take(KEY_CHARACTERS_MAX).collect()
}

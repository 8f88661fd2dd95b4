//! Mutates inputs of a corpus in ways that often break decoders.

#![cfg_attr(fuzzing, allow(dead_code, unused_imports, reason = "libFuzzer mutates"))]

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use mqtt_test_support::memory::within;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{Config, TestCaseError, TestError, TestRunner};

/// The most memory that one input may take.
pub(crate) const MEMORY_BYTES_MAX: usize = 16 << 20;
/// Stands between the parts of an input. Unlike a length, it stays right when a mutation inserts or removes bytes.
const SEPARATOR: &[u8] = b"<|>";
/// The longest that one input may take.
const INPUT_TIME_MAX: Duration = Duration::from_secs(30);
/// Mutated inputs for each target. `PROPTEST_RNG_SEED` chooses them.
const CASES: u32 = 2_000;
/// Maximum size of an input that is not from the corpus.
const RANDOM_BYTES_MAX: usize = 300;
/// Bytes with a meaning for some decoder.
const TELLING: [u8; 16] = [0, 1, 2, 0x0a, 0x0d, 0x20, 0x23, 0x2b, 0x2f, 0x7f, 0x80, 0x81, 0xc0, 0xed, 0xfe, 0xff];

/// A change of some bytes.
#[derive(Clone, Debug)]
enum Mutation {
    Flip(Index, u8),
    Set(Index, u8),
    /// A number of this size, most significant byte first.
    Number(Index, u32, bool),
    Insert(Index, Vec<u8>),
    Remove(Index, usize),
    Repeat(Index, usize, usize),
    /// Replaces the rest of the input by the rest of another one.
    Splice(Index, Index, Index),
    Truncate(Index),
}

fn mutation() -> impl Strategy<Value = Mutation> {
    let at = any::<Index>;
    let telling = prop_oneof![prop::sample::select(&TELLING[..]), any::<u8>()];
    prop_oneof![
        4 => (at(), 0_u8..8).prop_map(|(at, bit)| Mutation::Flip(at, 1 << bit)),
        4 => (at(), telling.clone()).prop_map(|(at, byte)| Mutation::Set(at, byte)),
        2 => (at(), prop_oneof![0_u32..300, any::<u32>()], any::<bool>()).prop_map(|(at, n, wide)| Mutation::Number(at, n, wide)),
        2 => (at(), prop::collection::vec(telling, 1..8)).prop_map(|(at, bytes)| Mutation::Insert(at, bytes)),
        2 => (at(), 1_usize..16).prop_map(|(at, count)| Mutation::Remove(at, count)),
        1 => (at(), 1_usize..32, 1_usize..20).prop_map(|(at, count, times)| Mutation::Repeat(at, count, times)),
        1 => (at(), at(), at()).prop_map(|(at, other, from)| Mutation::Splice(at, other, from)),
        1 => at().prop_map(Mutation::Truncate),
    ]
}

impl Mutation {
    fn apply(&self, bytes: &mut Vec<u8>, corpus: &[Vec<u8>]) {
        // The end is a valid position too.
        let place = |at: &Index, bytes: &Vec<u8>| at.index(bytes.len() + 1);
        match self {
            Mutation::Flip(at, mask) if !bytes.is_empty() => *at.get_mut(bytes) ^= mask,
            Mutation::Set(at, byte) if !bytes.is_empty() => *at.get_mut(bytes) = *byte,
            Mutation::Flip(..) | Mutation::Set(..) => {}
            Mutation::Number(at, number, wide) => {
                let number = &number.to_be_bytes()[if *wide { 0 } else { 2 }..];
                let at = place(at, bytes);
                for (byte, new) in bytes[at..].iter_mut().zip(number) {
                    *byte = *new;
                }
            }
            Mutation::Insert(at, more) => {
                let at = place(at, bytes);
                bytes.splice(at..at, more.iter().copied());
            }
            Mutation::Remove(at, count) => {
                let at = place(at, bytes);
                bytes.drain(at..bytes.len().min(at + count));
            }
            Mutation::Repeat(at, count, times) => {
                let at = place(at, bytes);
                let part = bytes[at..bytes.len().min(at + count)].repeat(*times);
                bytes.splice(at..at, part);
            }
            Mutation::Splice(at, other, from) => {
                let other = other.get(corpus);
                let at = place(at, bytes);
                bytes.truncate(at);
                bytes.extend_from_slice(&other[place(from, other)..]);
            }
            Mutation::Truncate(at) => {
                let at = place(at, bytes);
                bytes.truncate(at);
            }
        }
    }
}

fn inputs(corpus: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let mutated = (any::<Index>(), prop::collection::vec(mutation(), 0..6)).prop_map(move |(chosen, mutations)| {
        let mut bytes = chosen.get(&corpus).clone();
        for mutation in &mutations {
            mutation.apply(&mut bytes, &corpus);
        }
        bytes
    });
    prop_oneof![15 => mutated, 1 => prop::collection::vec(any::<u8>(), 0..RANDOM_BYTES_MAX)]
}

/// The stored inputs of a target.
fn kept(name: &str) -> Vec<Vec<u8>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/corpus").join(name);
    let mut files: Vec<PathBuf> = match std::fs::read_dir(&folder) {
        Ok(entries) => entries.map(|entry| entry.unwrap().path()).collect(),
        Err(_) => Vec::new(),
    };
    files.sort();
    files.iter().map(|file| std::fs::read(file).unwrap()).collect()
}

/// An input of several parts.
pub(crate) fn joined<'p>(parts: impl IntoIterator<Item = &'p [u8]>) -> Vec<u8> {
    parts.into_iter().collect::<Vec<_>>().join(SEPARATOR)
}

/// The parts of such an input.
pub(crate) fn parts(mut input: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    while let Some(at) = input.windows(SEPARATOR.len()).position(|bytes| bytes == SEPARATOR) {
        parts.push(&input[..at]);
        input = &input[at + SEPARATOR.len()..];
    }
    parts.push(input);
    parts
}

/// Runs `target` with the corpus `name` and the inputs `grown`: first unchanged, then mutated.
pub(crate) fn fuzz(name: &str, grown: Vec<Vec<u8>>, target: impl Fn(&[u8]) + 'static) {
    fuzz_within(MEMORY_BYTES_MAX, name, grown, target);
}

/// The same for a decoder with a cap on memory of its own.
pub(crate) fn fuzz_within(bytes_max: usize, name: &str, grown: Vec<Vec<u8>>, target: impl Fn(&[u8]) + 'static) {
    let target = move |input: &[u8]| within(bytes_max, || target(input));
    let corpus = [kept(name), grown].concat();
    assert!(!corpus.is_empty(), "no corpus for {name}");
    for input in &corpus {
        target(input);
    }
    #[cfg(fuzzing)]
    crate::coverage::fuzz(name, &corpus, target);
    #[cfg(not(fuzzing))]
    mutate(name, corpus, target);
}

#[cfg(not(fuzzing))]
fn mutate(name: &str, corpus: Vec<Vec<u8>>, target: impl Fn(&[u8])) {
    let config = Config { cases: CASES, failure_persistence: None, ..Config::default() };
    let result = TestRunner::new(config).run(&inputs(corpus), |input| {
        let start = Instant::now();
        target(&input);
        match start.elapsed() {
            elapsed if elapsed > INPUT_TIME_MAX => Err(TestCaseError::fail(format!("took {elapsed:?}"))),
            _ => Ok(()),
        }
    });
    if let Err(TestError::Fail(reason, input)) = result {
        let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("fuzz-{name}"));
        std::fs::write(&file, &input).unwrap();
        panic!("{reason}: {input:02x?}; written to {}, to be kept in tests/fuzz/corpus/{name}", file.display());
    }
    result.unwrap();
}

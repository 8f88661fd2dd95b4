//! The benchmark against a broker process.

#![cfg(target_os = "linux")]

mod instructions;
mod smoke;

//! The benchmark against a broker process.

mod instructions;
mod smoke;

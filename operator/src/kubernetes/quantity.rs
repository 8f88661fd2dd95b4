//! Parses Kubernetes quantities (`500m`, `1Gi`), so that different spellings of the same quantity are equal.

/// A quantity in thousandths, less than that cut off; none for what is not a quantity or too large to count.
pub(crate) fn milli(quantity: &str) -> Option<i128> {
    let split = quantity.find(|letter: char| letter.is_ascii_alphabetic()).unwrap_or(quantity.len());
    let (number, suffix) = quantity.split_at(split);
    let (factor, exponent): (i128, i32) = match suffix {
        "n" => (1, -9),
        "u" => (1, -6),
        "m" => (1, -3),
        "" => (1, 0),
        "k" => (1, 3),
        "M" => (1, 6),
        "G" => (1, 9),
        "T" => (1, 12),
        "P" => (1, 15),
        "E" => (1, 18),
        "Ki" => (1 << 10, 0),
        "Mi" => (1 << 20, 0),
        "Gi" => (1 << 30, 0),
        "Ti" => (1 << 40, 0),
        "Pi" => (1 << 50, 0),
        "Ei" => (1 << 60, 0),
        suffix => (1, suffix.strip_prefix(['e', 'E'])?.parse().ok()?),
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let shift = exponent.checked_add(3)?.checked_sub(i32::try_from(fraction.len()).ok()?)?;
    let power = 10i128.checked_pow(shift.unsigned_abs());
    let amount = digits.checked_mul(factor)?;
    match power {
        Some(power) if shift >= 0 => amount.checked_mul(power),
        Some(power) => amount.checked_div(power),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_amounts_are_equal_however_they_are_written() {
        for (one, other) in [
            ("1", "1000m"),
            ("1Gi", "1024Mi"),
            ("1.5Gi", "1536Mi"),
            ("0.5", "500m"),
            ("2k", "2000"),
            ("1e9", "1G"),
            ("12E-1", "1200m"),
            ("1E", "1000P"),
            ("1Ei", "1024Pi"),
            ("5000u", "5m"),
        ] {
            assert_eq!(milli(one), milli(other), "{one} {other}");
            assert!(milli(one).is_some());
        }
        assert!(milli("1Gi") > milli("1G"));
        for wrong in ["", "Gi", "1x", "1.2.3", "one", "1e", "lots"] {
            assert_eq!(milli(wrong), None, "{wrong}");
        }
    }
}

//! Prints FLOAT and DOUBLE values as MySQL does.

pub fn format_float(number: f64) -> Option<String> {
    place_point(&format!("{number:.5e}"))
}

pub fn format_double(number: f64) -> Option<String> {
    // Of two equally close shortest forms, MySQL prints the even one. Rust does so only for a given precision.
    let shortest = format!("{number:e}");
    let precision = shortest.split_once('e')?.0.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let even = format!("{number:.precision$e}");
    place_point(if even.parse() == Ok(number) { &even } else { &shortest })
}

/// Rewrites scientific notation by MySQL's rules, which keep the exponent only for very large and small numbers.
fn place_point(scientific: &str) -> Option<String> {
    let (sign, magnitude) = scientific.split_at(scientific.starts_with('-').into());
    let (mantissa, exponent) = magnitude.split_once('e')?;
    let mantissa = mantissa.trim_end_matches('0').trim_end_matches('.');
    let (digits, point) = (mantissa.replace('.', ""), exponent.parse::<isize>().ok()? + 1);
    let places = point.unsigned_abs();
    Some(if point < -14 || point >= digits.len().max(16) as isize {
        format!("{sign}{mantissa}e{exponent}")
    } else if point <= 0 {
        format!("{sign}0.{}{digits}", "0".repeat(places))
    } else if places >= digits.len() {
        format!("{sign}{digits:0<places$}")
    } else {
        format!("{sign}{}.{}", &digits[..places], &digits[places..])
    })
}

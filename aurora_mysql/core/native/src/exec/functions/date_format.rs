//! DATE_FORMAT with English names. Rare specifiers are left to Python.

use time::UtcDateTime;

pub fn format(time: UtcDateTime, pattern: &[u8]) -> Option<String> {
    let (mut text, mut characters) = (String::new(), str::from_utf8(pattern).ok()?.chars());
    let (hour, minute, second, fraction) = time.as_hms_micro();
    let (hour12, half) = ((hour + 11) % 12 + 1, if hour < 12 { "AM" } else { "PM" });
    while let Some(character) = characters.next() {
        if character != '%' {
            text.push(character);
            continue;
        }
        text += &match characters.next()? {
            'Y' => format!("{:04}", time.year()),
            'y' => format!("{:02}", time.year() % 100),
            'm' => format!("{:02}", time.month() as u8),
            'c' => (time.month() as u8).to_string(),
            'M' => time.month().to_string(),
            'b' => time.month().to_string()[..3].to_owned(),
            'd' => format!("{:02}", time.day()),
            'e' => time.day().to_string(),
            'D' => format!("{}{}", time.day(), get_suffix(time.day())),
            'j' => format!("{:03}", time.ordinal()),
            'W' => time.weekday().to_string(),
            'a' => time.weekday().to_string()[..3].to_owned(),
            'w' => time.weekday().number_days_from_sunday().to_string(),
            'U' => format!("{:02}", time.sunday_based_week()),
            'v' => format!("{:02}", time.iso_week()),
            'x' => format!("{:04}", time.to_iso_week_date().0),
            'H' => format!("{hour:02}"),
            'k' => hour.to_string(),
            'h' | 'I' => format!("{hour12:02}"),
            'l' => hour12.to_string(),
            'i' => format!("{minute:02}"),
            's' | 'S' => format!("{second:02}"),
            'f' => format!("{fraction:06}"),
            'p' => half.to_owned(),
            'T' => format!("{hour:02}:{minute:02}:{second:02}"),
            'r' => format!("{hour12:02}:{minute:02}:{second:02} {half}"),
            '%' => "%".to_owned(),
            _ => return None,
        };
    }
    (!text.is_empty()).then_some(text)
}

fn get_suffix(day: u8) -> &'static str {
    match day {
        1 | 21 | 31 => "st",
        2 | 22 => "nd",
        3 | 23 => "rd",
        _ => "th",
    }
}

//! Reads the text files and tables that teachers download or type, and keeps formulas out of the
//! tables that the grader writes.

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8};
use std::fs;
use std::path::Path;
use unicode_normalization::UnicodeNormalization;

/// The characters that can separate the cells of a row. A comma is often text, so it comes last.
pub(crate) const SEPARATORS: [u8; 3] = *b"\t;,";

/// A row of a table.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    /// The line in which the row begins, from 1.
    pub line: usize,
    pub cells: Vec<String>,
}

impl Row {
    /// Returns a cell without the spaces around it. A missing cell is empty.
    pub(crate) fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", |it| it.trim())
    }
}

/// Reads a sheet and [decodes](decode) it. The error names the file.
pub(crate) fn read(path: &Path) -> Result<String, String> {
    let name = path.display();
    let bytes = fs::read(path).map_err(|error| format!("can't use {name}: {error}"))?;
    let (text, encoding) = decode(&bytes).map_err(|why| format!("{name}: {why}"))?;
    if encoding != UTF_8 && Encoding::for_bom(&bytes).is_none() {
        let guess = encoding.name();
        eprintln!("note: {name} is read as {guess}: if names look wrong, save it as UTF-8");
    }
    Ok(text)
}

/// Decodes a sheet, and returns its encoding too. Without a byte order mark, that is a guess.
pub(crate) fn decode(bytes: &[u8]) -> Result<(String, &'static Encoding), String> {
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    // This domain favours Windows-1252. Without it, `Anaïs` would be taken for a Baltic name.
    let guess = detector.guess(Some(b"edu"), Utf8Detection::Allow);
    let (text, encoding, is_damaged) = guess.decode(bytes);
    if text.contains('\0') {
        let what = "a workbook, an archive, or UTF-16 without a byte order mark";
        return Err(format!("this is {what}: save it as CSV UTF-8"));
    }
    let text = with_plain_line_ends(&text);
    if is_damaged {
        let valid = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
        let (line, name) = (valid.split('\n').count(), encoding.name());
        return Err(format!("line {line} is damaged {name}: download or save the file again"));
    }
    Ok((text, encoding))
}

/// Ends each line with `\n`.
pub(crate) fn with_plain_line_ends(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Splits a [decoded](decode) text into rows, and drops the empty ones.
pub(crate) fn rows(text: &str, separator: u8) -> Vec<Row> {
    let mut reader = csv::ReaderBuilder::new();
    reader.delimiter(separator).has_headers(false).flexible(true);
    let mut rows = Vec::new();
    for record in reader.from_reader(text.as_bytes()).into_records() {
        let record = record.expect("the text is UTF-8, and rows may have any length");
        let start = record.position().expect("the reader gives each record a position");
        // The position is that of the empty lines before the record.
        let skipped = text.bytes().skip(start.byte() as usize).take_while(|it| *it == b'\n');
        let line = start.line() as usize + skipped.count();
        if record.iter().any(|it| !it.trim().is_empty()) {
            rows.push(Row { line, cells: record.iter().map(String::from).collect() });
        }
    }
    rows
}

/// Returns the form in which names are compared. In a file's name, macOS can write an accent as a
/// character of its own, and a web page has no-break spaces.
pub(crate) fn normalized(name: &str) -> String {
    name.trim().nfkc().collect()
}

/// Returns the [normalized] form in lower case.
pub(crate) fn folded(name: &str) -> String {
    normalized(name).to_lowercase()
}

/// Whether a text has at least one digit, and nothing else.
pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit())
}

/// Parses a number with a decimal point or comma, and returns it in hundredths.
///
/// # Errors
/// If it isn't a number from 0 to a million with at most two decimals, or is ambiguous: `1,000`.
pub(crate) fn hundredths(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let (whole, decimals) = text.rsplit_once(['.', ',']).unwrap_or((text, "0"));
    let thousands = if text[whole.len()..].starts_with(',') { '.' } else { ',' };
    let digits = whole.replace(thousands, "");
    let exact = decimals.trim_end_matches('0');
    let is_number = is_digits(&digits) && is_digits(decimals);
    if is_number && decimals.len() == 3 && whole.len() <= 3 {
        return Err(format!(
            "`{text}` can have thousands or decimals: write it with two decimals, such as 1000.00"
        ));
    }
    match format!("{digits}{exact:0<2}").parse() {
        Ok(number) if is_number && exact.len() <= 2 && number <= 100_000_000 => Ok(number),
        _ => Err(format!(
            "`{text}` isn't a number from 0 to 1000000 with at most two decimals, such as 12.5"
        )),
    }
}

/// Puts an apostrophe before text that a spreadsheet would run as a formula. That includes text
/// after a comma, a semicolon or a line break: a spreadsheet that expects another separator
/// ignores the quotes, and begins a cell there.
pub(crate) fn as_text(cell: &str) -> String {
    // Moodle writes `-` for a missing date.
    if cell == "-" || cell.strip_prefix('-').is_some_and(|it| hundredths(it).is_ok()) {
        return cell.to_string();
    }
    let mut text = String::new();
    for piece in cell.split_inclusive([',', ';', '\n']) {
        let is_skipped = |it: char| it.is_whitespace() || it.is_control() || it == '"';
        if piece.trim_start_matches(is_skipped).starts_with(['=', '+', '-', '@']) {
            text.push('\'');
        }
        text += piece;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodings_and_line_ends_give_the_same_text() {
        for text in ["ä,1\nb\n", "ä,1\r\nb\r\n", "ä,1\rb\r"] {
            let marked = format!("\u{feff}{text}");
            let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [text.as_bytes(), marked.as_bytes(), &little, &big] {
                assert_eq!(decode(bytes).unwrap().0, "ä,1\nb\n", "{bytes:?}");
            }
        }
        assert!(decode(b"\xef\xbb\xbfa\n\xe4").unwrap_err().starts_with("line 2 is damaged"));
        assert!(decode(b"PK\x03\x04\x14\0").unwrap_err().contains("save it as CSV"));
        assert!(decode(b"a\0b\0").unwrap_err().contains("without a byte order mark"));
        assert!(decode(b"\xff\xfea").unwrap_err().contains("damaged UTF-16"));
    }

    #[test]
    fn names_in_a_legacy_encoding_come_out_right() {
        let sheet = |names: &[u8]| decode(&[b"Name,Grade\n", names, b",10"].concat()).unwrap().0;
        let gbk = b"\xd5\xc5\xce\xb0,9\n\xcd\xf5\xb7\xbc,8\n\xc0\xee\xc4\xc8";
        assert_eq!(sheet(gbk), "Name,Grade\n张伟,9\n王芳,8\n李娜,10");
        for name in ["Jörg Müller", "José Muñoz", "Søren Ågård", "Anaïs", "João", "Zoë Weiß"]
        {
            let bytes: Vec<_> = name.chars().map(|it| u8::try_from(it).unwrap()).collect();
            assert_eq!(sheet(&bytes), format!("Name,Grade\n{name},10"));
        }
        assert!(sheet(b"O\x92Neil paid 5 \x80").contains("O’Neil paid 5 €"));
    }

    #[test]
    fn rows_know_their_lines() {
        let rows = rows("a;\"b\nc\"\n\n;\n\nd\n", b';');
        let rows: Vec<_> = rows.iter().map(|it| (it.line, it.cells.join("|"))).collect();
        assert_eq!(rows, [(1, "a|b\nc".to_string()), (6, "d".to_string())]);
    }

    #[test]
    fn numbers_have_a_point_or_a_comma() {
        for text in ["1250.5", " 1250,50 ", "1,250.50", "1.250,5", "1250.50000"] {
            assert_eq!(hundredths(text), Ok(125_050), "{text}");
        }
        assert!(hundredths("1,000").unwrap_err().contains("thousands or decimals"));
        for text in ["", "-1", "+1", "1e3", "1.2.3", "0.0001", "1000001", "ten", "1."] {
            assert!(hundredths(text).unwrap_err().contains("isn't a number"), "{text}");
        }
    }

    #[test]
    fn formulas_become_text() {
        assert_eq!(as_text("=1+1"), "'=1+1");
        assert_eq!(as_text("-1+A1"), "'-1+A1");
        assert_eq!(as_text("a;=1,\"@b\n +c"), "a;'=1,'\"@b\n' +c");
        for text in ["-", "-2.50", "Lee-Roe, Ann", "ann@example.org"] {
            assert_eq!(as_text(text), text);
        }
    }
}

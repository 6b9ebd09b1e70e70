//! Architecture rules that the compiler cannot enforce (docs/architecture.md), checked against the sources.

use std::{fs, path::Path};

/// Folders, and what no file in them names.
const UNKNOWN: &[(&[&str], &[&str])] = &[
    (&["gateway/web/src"], &["Ward"]),
    (&["gateway/ward/src/state"], &["Ward", "services", "Store", "WriteTx", "ReadTx", "Clock"]),
    (
        &[
            "crypto/src",
            "protocol/src",
            "protocol/audit/src",
            "protocol/hospital/src",
            "protocol/pico/src",
            "gateway/alarms/src",
        ],
        &["tokio", "host", "net", "fs", "Instant", "SystemTime", "SysRng", "getrandom"],
    ),
];

/// Texts with a space that are compared all the same.
const COMPARED: &[&str] = &[
    // What people type, the beginning of a key's file, and a header.
    "b ",
    "c ",
    "token ",
    "webhook ",
    "secret ",
    "Bearer ",
    // A time that no calendar has, in JSON.
    " ms",
    // A library's error that has no kind.
    "unknown variant",
    // The patient's page has buttons where the terminal has keys.
    "Press ",
];

/// The files below a folder by their path, without comments and tests.
fn sources(path: &str) -> Vec<(String, String)> {
    let whole = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    if whole.is_dir() {
        let names = fs::read_dir(whole).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
        let is_product =
            |name: &String| !["tests", "fixtures", "demo", "simulation"].iter().any(|it| name.contains(it));
        return names.filter(is_product).flat_map(|name| sources(&format!("{path}/{name}"))).collect();
    }
    assert!(whole.exists(), "{path} has moved");
    if whole.extension().is_none_or(|extension| extension != "rs") {
        return Vec::new();
    }
    let text = fs::read_to_string(whole).unwrap();
    let lines = text.lines().take_while(|line| !line.ends_with("mod tests {"));
    let code: Vec<&str> = lines.map(str::trim).filter(|line| !line.starts_with("//")).collect();
    vec![(path.into(), code.join("\n"))]
}

/// The words of what a source imports, and of paths that begin with a crate or a module.
fn named(code: &str) -> Vec<&str> {
    let ends_word = |letter: char| !letter.is_alphanumeric() && letter != '_';
    let is_import = |at: usize| at == 0 || code[..at].ends_with('\n') || code[..at].ends_with("pub ");
    let imports = code.match_indices("use ").filter(|(at, _)| is_import(*at));
    let imports = imports.filter_map(|(at, _)| code[at..].split(';').next());
    let paths = code.split(move |letter| ends_word(letter) && letter != ':');
    let paths = paths.filter(|path| path.contains("::") && path.starts_with(char::is_lowercase));
    imports.chain(paths).flat_map(|path| path.split(ends_word)).collect()
}

#[test]
fn layers_do_not_import_what_is_forbidden_to_them() {
    let mut found = Vec::new();
    for (folders, unknown) in UNKNOWN {
        for (path, code) in folders.iter().flat_map(|folder| sources(folder)) {
            let mut names = named(&code);
            // `Api` has it in a field, for the bridges.
            names
                .extend(["api.ward", "self.ward."].iter().filter(|way| code.contains(**way)).map(|_| "Ward"));
            names.retain(|name| unknown.contains(name));
            found.extend(names.iter().map(|name| format!("{path} names {name}")));
        }
    }
    assert!(found.is_empty(), "see docs/architecture.md: {found:#?}");
}

#[test]
fn no_code_compares_what_people_read() {
    const WAYS: [&str; 7] =
        ["== ", "!= ", ".contains(", ".starts_with(", ".ends_with(", ".strip_prefix(", ".strip_suffix("];
    let is_words = |text: &&str| text.contains(' ') && text.contains(char::is_alphabetic);
    let mut found = Vec::new();
    for (path, code) in ["gateway", "patient/src"].into_iter().flat_map(sources) {
        for way in WAYS.map(|way| format!("{way}\"")) {
            let texts = code.split(&way).skip(1).filter_map(|rest| rest.split('"').next());
            let texts = texts.filter(is_words).filter(|text| !COMPARED.contains(text));
            found.extend(texts.map(|text| format!("{path} compares {text:?}")));
        }
    }
    assert!(found.is_empty(), "ask the value that the text was made of: {found:#?}");
}

//! Tests the manufacturer's commands, from generating a key to creating a labelled device.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests may panic")]

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use clap::Parser;
use host::exit::{Exit, ExitError};
use maker::{
    factory::{self, FactoryArgs},
    firmware::{self, FirmwareArgs},
};
use serde_json::Value;

/// The manufacturer's commands, parsed under any program name.
#[derive(Parser)]
enum MakerCommand {
    Firmware(FirmwareArgs),
    Factory(FactoryArgs),
}

/// Runs a command line in which `@name` is a file in `folder`. Returns its output, or its exit status and error
/// message.
fn run_command(folder: &Path, line: &str) -> Result<String, (Exit, String)> {
    let place = |word: &str| match word.strip_prefix('@') {
        Some(name) => folder.join(name).display().to_string(),
        None => word.to_owned(),
    };
    let command = MakerCommand::try_parse_from(line.split(' ').map(place))
        .map_err(|error| (Exit::Usage, error.to_string()))?;
    let mut out = Vec::new();
    let done = match command {
        MakerCommand::Firmware(args) => firmware::run(&args, &mut out),
        MakerCommand::Factory(args) => factory::run(&args, &mut out),
    };
    done.map(|()| String::from_utf8(out).unwrap())
        .map_err(|error| (ExitError::exit_of(error.as_ref()), format!("{error:#}")))
}

fn json(folder: &Path, line: &str) -> Value {
    serde_json::from_str(&run_command(folder, line).unwrap()).unwrap()
}

#[track_caller]
fn refused(folder: &Path, line: &str, exit: Exit, part: &str) {
    let (ended, error) = run_command(folder, line).unwrap_err();
    assert!(ended == exit && error.contains(part), "{line}: {ended:?} {error}");
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[test]
fn signed_image_verifies_only_if_unaltered() {
    let folder = tempfile::tempdir().unwrap();
    let at = folder.path();
    fs::write(at.join("built.bin"), [7; 5_000]).unwrap();

    let made = json(at, "wearable firmware keygen --out @maker --json");
    assert_eq!(mode(&at.join("maker")), 0o600);
    assert_eq!(fs::read_to_string(at.join("maker.pub")).unwrap().trim().len(), 64);
    let signed = json(
        at,
        "wearable firmware sign @built.bin --key @maker --hardware lm3s6965 --version 7 --out @v7.img --json",
    );
    assert_eq!(
        (&signed["hardware"], &signed["version"], &signed["length"]),
        (&"lm3s6965".into(), &7.into(), &5_000.into())
    );
    assert_eq!(signed["maker"], made["maker"]);
    assert_eq!(json(at, "wearable firmware verify @v7.img --key @maker.pub --json"), signed);
    let output = run_command(at, "wearable firmware verify @v7.img --key @maker.pub").unwrap();
    assert!(output.contains("good, version 7 for lm3s6965, 5000 bytes"), "{output}");
    let image = fs::read(at.join("v7.img")).unwrap();
    assert_eq!(image[image.len() - 5_000..], [7; 5_000]);

    let verify = "wearable firmware verify @other.img --key @maker.pub";
    let mut altered = image.clone();
    altered[3_000] ^= 1;
    for (bytes, part) in [
        (&altered[..], "was altered"),
        (&image[..image.len() - 1], "does not have the length"),
        (&[&image[..], b"x"].concat(), "does not have the length"),
        (b"\x7fELF....", "is not a firmware image"),
        (b"", "is not a firmware image"),
    ] {
        fs::write(at.join("other.img"), bytes).unwrap();
        refused(at, verify, Exit::Failed, part);
    }
    fs::write(at.join("other.img"), vec![0; 3 << 20]).unwrap();
    refused(at, verify, Exit::Usage, "is longer than");

    run_command(at, "wearable firmware keygen --out @second").unwrap();
    refused(at, "wearable firmware verify @v7.img --key @second.pub", Exit::Failed, "another maker's key");
}

#[test]
fn wrong_keys_and_overwrites_are_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let at = folder.path();
    fs::write(at.join("built.bin"), b"body").unwrap();
    run_command(at, "wearable firmware keygen --out @maker").unwrap();
    let secret = fs::read(at.join("maker")).unwrap();
    refused(at, "wearable firmware keygen --out @maker", Exit::Usage, "will not be overwritten");
    fs::remove_file(at.join("maker")).unwrap();
    refused(at, "wearable firmware keygen --out @maker", Exit::Usage, "maker.pub exists");
    assert!(!at.join("maker").exists(), "no private key may remain without its public key");
    // A dangling symlink appears not to exist, but writing to it fails.
    fs::remove_file(at.join("maker.pub")).unwrap();
    std::os::unix::fs::symlink(at.join("nowhere/x"), at.join("maker.pub")).unwrap();
    refused(at, "wearable firmware keygen --out @maker", Exit::Usage, "maker.pub");
    assert!(!at.join("maker").exists(), "no private key may remain without its public key");
    fs::remove_file(at.join("maker.pub")).unwrap();
    run_command(at, "wearable firmware keygen --out @maker").unwrap();
    fs::remove_file(at.join("maker")).unwrap();
    fs::write(at.join("maker"), &secret).unwrap();
    let sign = "wearable firmware sign @built.bin --key @maker --hardware b --version 1 --out @a.img";
    refused(at, sign, Exit::Configuration, "chmod go-rwx");
    fs::set_permissions(at.join("maker"), fs::Permissions::from_mode(0o600)).unwrap();
    run_command(at, sign).unwrap();
    refused(at, sign, Exit::Usage, "a.img exists");

    refused(at, "wearable firmware verify @a.img --key @maker", Exit::Usage, "is a private key");
    let public = sign.replace("@maker", "@maker.pub").replace("a.img", "b.img");
    fs::set_permissions(at.join("maker.pub"), fs::Permissions::from_mode(0o600)).unwrap();
    refused(at, &public, Exit::Usage, &format!("is the public key; sign with {}/maker", at.display()));
    refused(at, &sign.replace("@maker", "@built.bin"), Exit::Configuration, "chmod go-rwx");
    refused(
        at,
        &sign.replace("@built.bin", "@a.img"),
        Exit::Usage,
        "a.img is signed already: version 1 for b",
    );
    refused(at, "wearable firmware verify @a.img --key @built.bin", Exit::Usage, "is not a public key");
    refused(at, "wearable firmware verify @a.img --key @none", Exit::Usage, "cannot read");
    for wrong in ["--version 0", "--version x", "--hardware ../x"] {
        let (option, _) = wrong.split_once(' ').unwrap();
        let line = sign.replace("@a.img", "@c.img");
        let words: Vec<&str> = line.split(' ').collect();
        let place = words.iter().position(|word| *word == option).unwrap();
        let line =
            [&words[..place], &wrong.split(' ').collect::<Vec<_>>(), &words[place + 2..]].concat().join(" ");
        refused(at, &line, Exit::Usage, option);
    }
    fs::write(at.join("empty"), b"").unwrap();
    refused(at, &sign.replace("@built.bin", "@empty").replace("a.img", "c.img"), Exit::Usage, "is empty");
    assert!(!at.join("c.img").exists());
}

#[test]
fn keys_and_manifests_accept_bom_crlf_and_utf16() {
    let folder = tempfile::tempdir().unwrap();
    let at = folder.path();
    fs::write(at.join("built.bin"), b"body").unwrap();
    run_command(at, "wearable firmware keygen --out @maker").unwrap();
    run_command(
        at,
        "wearable factory --serial SN-1 --key @maker --label @l.svg --manifest @m.json --data-dir @d",
    )
    .unwrap();
    let save_again = |name: &str, save: &dyn Fn(&str) -> Vec<u8>| {
        let text = fs::read(at.join(name)).unwrap();
        fs::write(at.join(name), save(&host::file::text(&text).unwrap())).unwrap();
    };
    let marked = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let wide = |text: &str| marked(text).encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (image, save) in
        [("a.img", &(|text: &str| marked(text).into_bytes()) as &dyn Fn(&str) -> Vec<u8>), ("b.img", &wide)]
    {
        ["maker", "maker.pub", "m.json"].into_iter().for_each(|name| save_again(name, save));
        let sign =
            format!("wearable firmware sign @built.bin --key @maker --hardware b --version 1 --out @{image}");
        run_command(at, &sign).unwrap();
        run_command(at, &format!("wearable firmware verify @{image} --key @maker.pub")).unwrap();
        run_command(at, "wearable factory --check @m.json --key @maker.pub").unwrap();
    }
}

/// Renders one of a label's QR codes and decodes it as a scanner would.
fn scan(svg: &str, which: usize) -> String {
    const PIXELS: usize = 4;
    let path = svg.split("<path d=\"").nth(1 + which).unwrap().split_once('"').unwrap().0;
    let dark: Vec<(usize, usize)> = path
        .split('M')
        .skip(1)
        .map(|module| {
            let (x, rest) = module.split_once(' ').unwrap();
            (x.parse().unwrap(), rest.strip_suffix("h1v1h-1z").unwrap().parse().unwrap())
        })
        .collect();
    let side = dark.iter().map(|(x, _)| x + 1).max().unwrap() + 4;
    let mut image = rqrr::PreparedImage::prepare_from_greyscale(side * PIXELS, side * PIXELS, |x, y| {
        if dark.contains(&(x / PIXELS, y / PIXELS)) { 0 } else { 255 }
    });
    let grids = image.detect_grids();
    assert_eq!(grids.len(), 1);
    grids[0].decode().unwrap().1
}

#[test]
fn factory_creates_a_device_with_manifest_and_label() {
    let folder = tempfile::tempdir().unwrap();
    let at = folder.path();
    run_command(at, "wearable firmware keygen --out @maker").unwrap();
    let make = "wearable factory --serial SN-000042 --key @maker --label @out.svg --manifest @out.json --data-dir @device";
    let made = json(at, &format!("{make} --json"));
    assert_eq!((&made["serial"], &made["simulated"]), (&"SN-000042".into(), &true.into()));
    let id = made["device"].as_str().unwrap();

    let device = at.join("device");
    assert_eq!(fs::read_to_string(device.join("device-id")).unwrap().trim(), id);
    assert_eq!(fs::read(device.join("storage-key")).unwrap().len(), 32);
    assert_eq!((mode(&device), mode(&device.join("storage-key"))), (0o700, 0o600));
    assert_eq!(fs::read(device.join("maker.pub")).unwrap(), fs::read(at.join("maker.pub")).unwrap());

    let svg = fs::read_to_string(at.join("out.svg")).unwrap();
    for part in ["SN-000042", &id[..19], &id[19..], ">SIMULATED<"] {
        assert!(svg.contains(part), "{part} in {svg}");
    }
    let hex = id.replace('-', "").to_uppercase();
    assert_eq!(scan(&svg, 0), format!("VITALWARD:1:SN-000042:{hex}:SIMULATED"));
    let hotspot = |folder: &str| provision::hotspot::HotspotDir::within(&at.join(folder)).label().unwrap();
    let own = hotspot("device");
    assert_eq!(scan(&svg, 1), format!("WIFI:T:WPA;S:{};P:{};;", own.ssid(), own.expose()));
    assert!(svg.contains(&format!(">{}<", own.expose())));
    assert!(!format!("{made} {}", fs::read_to_string(at.join("out.json")).unwrap()).contains(own.expose()));
    assert_eq!((mode(&at.join("out.svg")), mode(&device.join("hotspot/label"))), (0o600, 0o600));

    let output = run_command(at, "wearable factory --check @out.json --key @maker.pub").unwrap();
    assert!(
        output.starts_with(&format!("SIMULATED device SN-000042 ({id}), vitalward-sim, made 20")),
        "{output}"
    );

    refused(at, make, Exit::Usage, "exists");
    let again = make.replace("out.svg", "2.svg").replace("out.json", "2.json");
    refused(at, &again, Exit::Usage, "already contains a device");
    assert!(!at.join("2.svg").exists());
    let other =
        json(at, &format!("{again} --json").replace("@device", "@device2").replace("000042", "000043"));
    assert_ne!(hotspot("device2").expose(), own.expose());
    assert_ne!(other["device"], made["device"]);
    for id in [id, other["device"].as_str().unwrap()] {
        assert!(&id[13..15] == "-4" && "89ab".contains(&id[19..20]), "not a version 4 UUID: {id}");
    }
    assert_ne!(
        fs::read(at.join("device2/storage-key")).unwrap(),
        fs::read(device.join("storage-key")).unwrap()
    );
}

#[test]
fn failed_device_creation_can_be_retried() {
    let folder = tempfile::tempdir().unwrap();
    let at = folder.path();
    run_command(at, "wearable firmware keygen --out @maker").unwrap();
    let make = "wearable factory --serial SN-7 --key @maker --label @out.svg --manifest @none/out.json --data-dir @device";
    refused(at, make, Exit::Usage, "cannot write");
    assert!(!at.join("out.svg").exists() && !at.join("device").exists());
    // Simulate a power cut that left the device directory half written.
    fs::write(at.join("device.making/device-id"), "half").unwrap();
    fs::remove_file(at.join("device.making/storage-key")).unwrap();
    let output = run_command(at, &make.replace("none/", "")).unwrap();
    for part in ["out.svg", "out.json", "wearable --name SN-7 --provision --data-dir", "--show-code"] {
        assert!(output.contains(part), "{part} in {output}");
    }
    assert!(at.join("device/storage-key").exists() && !at.join("device.making").exists());
}

#[test]
fn data_dir_needs_a_name_and_allows_a_trailing_slash() {
    let folder = tempfile::tempdir().unwrap();
    let at = folder.path();
    run_command(at, "wearable firmware keygen --out @maker").unwrap();
    let make = "wearable factory --serial SN-7 --key @maker --label @out.svg --data-dir";
    for nameless in [".", "..", "@..", "/"] {
        refused(at, &format!("{make} {nameless}"), Exit::Usage, "does not end in a directory name");
    }
    run_command(at, &format!("{make} @dev1/")).unwrap();
    assert!(at.join("dev1/storage-key").exists() && !at.join("dev1/.making").exists());
}

#[test]
fn real_device_label_is_not_marked_simulated() {
    let folder = tempfile::tempdir().unwrap();
    let at = folder.path();
    run_command(at, "wearable firmware keygen --out @maker").unwrap();
    let longest = format!("SN-{}", "W".repeat(24));
    let make = format!(
        "wearable factory --serial {longest} --key @maker --label @out.svg --data-dir @d --hardware lm3s6965 --json"
    );
    assert_eq!(json(at, &make)["simulated"], false);
    let svg = fs::read_to_string(at.join("out.svg")).unwrap();
    assert!(!svg.contains("SIMULATED") && svg.contains("lm3s6965"));
    assert!(scan(&svg, 0).starts_with(&format!("VITALWARD:1:{longest}:")));
}

#[test]
fn altered_or_foreign_manifest_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let at = folder.path();
    for maker in ["maker", "second"] {
        run_command(at, &format!("wearable firmware keygen --out @{maker}")).unwrap();
    }
    run_command(
        at,
        "wearable factory --serial SN-1 --key @maker --label @l.svg --manifest @good.json --data-dir @d",
    )
    .unwrap();
    let check = "wearable factory --check @bad.json --key @maker.pub";
    let good = fs::read_to_string(at.join("good.json")).unwrap();
    refused(
        at,
        "wearable factory --check @good.json --key @second.pub",
        Exit::Failed,
        "another manufacturer",
    );
    for (from, to, part) in [
        ("SN-1", "SN-2", "altered"),
        ("vitalward-sim", "lm3s6965", "altered"),
        ("\"simulated\": true", "\"simulated\": false", "altered"),
        ("\"format\": 1", "\"format\": 2", "unsupported manifest format"),
        ("{", "{\"price\": 1,", "is not a manifest"),
        ("SN-1", "<script>", "is not a manifest"),
        ("}", "", "is not a manifest"),
        ("\"signature\": \"", "\"signature\": \"00", "altered"),
    ] {
        let bad = good.replacen(from, to, 1);
        assert_ne!(bad, good);
        fs::write(at.join("bad.json"), bad).unwrap();
        refused(at, check, Exit::Failed, part);
    }
    let flipped = |name: &str| {
        let mut bad = good.clone().into_bytes();
        let place = good.find(name).unwrap() + name.len() + 8;
        bad[place] = if bad[place] == b'1' { b'2' } else { b'1' };
        fs::write(at.join("bad.json"), bad).unwrap();
    };
    flipped("\"device\"");
    refused(at, check, Exit::Failed, "altered");
    flipped("\"made_unix_ms\"");
    refused(at, check, Exit::Failed, "altered");
}

#[test]
fn invalid_arguments_are_rejected() {
    let folder = tempfile::tempdir().unwrap();
    for (line, part) in [
        ("wearable factory --serial 42 --key @m --label @l.svg", "SN-"),
        ("wearable factory --serial SN-a --key @m --label @l.svg", "SN-"),
        ("wearable factory --serial SN-1 --key @m", "--label"),
        ("wearable factory --key @m --label @l.svg", "--serial"),
        ("wearable factory --check @x --serial SN-1 --key @m", "cannot be used"),
        ("wearable factory --serial SN-1 --key @none --label @l.svg --data-dir @d", "cannot read"),
        ("wearable firmware", "keygen"),
    ] {
        refused(folder.path(), line, Exit::Usage, part);
    }
}

//! The TLS files that an agent accepts, and its messages about the others.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use crate::openssl::Pki;
use crate::running::{gossip, outcome};

fn check(pki: &Pki, files: [&str; 3], arguments: &[&str]) -> (i32, String) {
    outcome(gossip(&["agent", "--check"]).args(pki.flags(files)).args(arguments))
}

#[track_caller]
fn assert_accepted(pki: &Pki, files: [&str; 3]) {
    let (status, text) = check(pki, files, &["--bind", "127.0.0.1:0"]);
    assert_eq!(status, 0, "{files:?}: {text}");
}

/// Asserts that both the check and a start name a setting, its file and the cause.
#[track_caller]
fn assert_refused(pki: &Pki, files: [&str; 3], setting: &str, cause: &str) {
    let index = ["tls-ca", "tls-cert", "tls-key"].iter().position(|name| *name == setting);
    let file = pki.path(files[index.unwrap()]);
    let (status, text) = check(pki, files, &["--bind", "127.0.0.1:0"]);
    let start = format!("error: invalid `{setting}` {}: ", file.display());
    assert!(status == 2 && text.starts_with(&start) && text.contains(cause), "{files:?}: {text}");
    let mut agent = gossip(&["agent", "--bind", "127.0.0.1:0", "--socket"]);
    assert_eq!(outcome(agent.arg(pki.path("socket")).args(pki.flags(files))), (status, text));
}

#[test]
fn all_key_formats_work() {
    let Some(pki) = Pki::new() else { return };
    let assert_works = |command, label| {
        pki.write("a.key", pki.openssl(command));
        assert!(pki.read("a.key").starts_with(&format!("-----BEGIN {label}-----")), "{command}");
        pki.sign("a", "ca", "-extensions member");
        assert_accepted(&pki, ["ca.pem", "a.pem", "a.key"]);
    };
    assert_works("genpkey -algorithm RSA", "PRIVATE KEY");
    assert_works("pkey -in a.key -traditional", "RSA PRIVATE KEY");
    assert_works("genpkey -algorithm ED25519", "PRIVATE KEY");
    assert_works("ecparam -genkey -name secp384r1 -noout", "EC PRIVATE KEY");
    assert_works("ecparam -genkey -name prime256v1", "EC PARAMETERS");
}

#[test]
fn files_work_as_tools_write_them() {
    let Some(pki) = Pki::new() else { return };
    pki.root("other");
    pki.key("intermediate");
    pki.sign("intermediate", "ca", "-extensions authority");
    pki.member("a", "intermediate");
    let [other, ca, intermediate, leaf, key] =
        ["other.pem", "ca.pem", "intermediate.pem", "a.pem", "a.key"].map(|file| pki.read(file));
    let styles: [fn(&str) -> Vec<u8>; 6] = [
        |block| block.into(),
        |block| block.replace('\n', "\r\n").into(),
        |block| format!("\u{feff}{block}").into(),
        |block| format!("\u{feff}{block}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |block| block.trim_end().into(),
        |block| [b"# M\xfcller, in Latin-1\n", block.as_bytes()].concat(),
    ];
    for style in styles {
        pki.write("cas", [style(&other), style(&ca)].concat());
        pki.write("chain", [style(&leaf), style(&intermediate)].concat());
        pki.write("key", style(&key));
        assert_accepted(&pki, ["cas", "chain", "key"]);
    }

    pki.write("text", pki.openssl("x509 -in a.pem -text") + &intermediate + &ca);
    pki.write("key", pki.openssl("pkey -in a.key -text"));
    assert_accepted(&pki, ["ca.pem", "text", "key"]);

    pki.write("both", key + &leaf + &intermediate);
    assert_accepted(&pki, ["ca.pem", "both", "both"]);

    pki.openssl("pkcs12 -export -in both -name a -passout pass: -out a.p12");
    pki.write("bags", pki.openssl("pkcs12 -in a.p12 -passin pass: -nodes"));
    assert!(pki.read("bags").starts_with("Bag Attributes"));
    assert_accepted(&pki, ["ca.pem", "bags", "bags"]);
}

#[test]
fn wrong_certificate_is_explained() {
    let Some(pki) = Pki::new() else { return };
    pki.key("a");
    let files = ["ca.pem", "a.pem", "a.key"];
    for (options, cause) in [
        ("-extensions other_name", "subjectAltName does not include `tls-name` orders.internal"),
        ("-extensions server_only", "both serverAuth and clientAuth"),
        ("-extensions client_only", "both serverAuth and clientAuth"),
        ("-extensions authority", "is a CA"),
        (
            "-extensions member -startdate 20200101000000Z -enddate 20200301120000Z",
            "expired at 2020-03-01T12:00:00Z",
        ),
        (
            "-extensions member -startdate 20900101000000Z -enddate 20910101000000Z",
            "not valid before 2090-01-01T00:00:00Z",
        ),
    ] {
        pki.sign("a", "ca", options);
        assert_refused(&pki, files, "tls-cert", cause);
    }

    pki.root("other");
    pki.member("a", "other");
    assert_refused(&pki, files, "tls-cert", "not signed by a CA in `tls-ca`");
    pki.member("a", "ca");
    // A new CA with the subject of the issuer.
    pki.root("ca");
    assert_refused(&pki, files, "tls-cert", "not signed by a CA in `tls-ca`");
}

#[test]
fn wrong_key_is_explained() {
    let Some(pki) = Pki::new() else { return };
    pki.member("a", "ca");
    for (command, cause) in [
        ("pkey -in ca.key", "does not match the first certificate in `tls-cert`"),
        ("pkey -in a.key -aes256 -passout pass:secret", "the key is encrypted"),
        ("pkey -in a.key -aes256 -passout pass:secret -traditional", "the key is encrypted"),
        ("pkey -in a.key -pubout", "no private key in PEM format"),
        ("ec -in a.key -param_enc explicit", "as a named curve"),
        ("ecparam -genkey -name secp521r1", "ECDSA with P-256 or P-384"),
    ] {
        pki.write("key", pki.openssl(command));
        assert_refused(&pki, ["ca.pem", "a.pem", "key"], "tls-key", cause);
    }
}

#[test]
fn advice_restores_a_missing_public_key() {
    let Some(pki) = Pki::new() else { return };
    let advice = "ec -conv_form uncompressed";
    for (curve, form) in [("prime256v1", "-no_public"), ("secp384r1", "-conv_form compressed")] {
        pki.openssl(&format!("ecparam -genkey -name {curve} -out a.key"));
        pki.sign("a", "ca", "-extensions member");
        pki.openssl(&format!("ec -in a.key {form} -out sec1"));
        pki.openssl("pkcs8 -topk8 -nocrypt -in sec1 -out pkcs8");
        for key in ["sec1", "pkcs8"] {
            assert_refused(&pki, ["ca.pem", "a.pem", key], "tls-key", advice);
            pki.openssl(&format!("{advice} -in {key} -out restored"));
            assert_accepted(&pki, ["ca.pem", "a.pem", "restored"]);
        }
    }
}

#[test]
fn unsupported_signature_is_named() {
    let Some(pki) = Pki::new() else { return };
    pki.key("a");
    for (key, digest, cause) in [
        ("ec -pkeyopt ec_paramgen_curve:P-521", "sha256", "(P-521)"),
        ("ec -pkeyopt ec_paramgen_curve:P-384", "sha512", "(ECDSA with SHA-512)"),
        ("ec -pkeyopt ec_paramgen_curve:P-224", "sha256", "unknown key type"),
        ("ec -pkeyopt ec_paramgen_curve:P-256", "sha224", "unknown algorithm"),
        ("rsa:1024", "sha256", "2048 to 8192 bits"),
    ] {
        pki.openssl(&format!(
            "req -x509 -nodes -newkey {key} -subj /CN=ca -keyout ca.key -out ca.pem"
        ));
        pki.sign("a", "ca", &format!("-extensions member -md {digest}"));
        assert_refused(&pki, ["ca.pem", "a.pem", "a.key"], "tls-cert", cause);
    }
    // The CA has the subject of the RSA issuer, and a supported key of another type.
    pki.root("ca");
    assert_refused(&pki, ["ca.pem", "a.pem", "a.key"], "tls-cert", "not signed by a CA");
}

#[test]
fn commented_blocks_are_ignored() {
    let Some(pki) = Pki::new() else { return };
    pki.root("old");
    pki.member("a", "ca");
    pki.member("b", "old");
    for marker in ["#", "  # ", "; ", "// "] {
        for (old, new, both) in [("old.pem", "ca.pem", "cas"), ("b.key", "a.key", "keys")] {
            let old = pki.read(old).trim_end().replace('\n', &format!("\n{marker}"));
            pki.write(both, format!("{marker}{old}\n{}", pki.read(new)));
        }
        assert_accepted(&pki, ["cas", "a.pem", "keys"]);
        assert_refused(&pki, ["cas", "b.pem", "b.key"], "tls-cert", "not signed by a CA");
    }
}

#[test]
fn unreadable_file_is_explained() {
    let Some(pki) = Pki::new() else { return };
    pki.member("a", "ca");
    pki.openssl("x509 -in a.pem -outform DER -out der");
    pki.write("empty", "");
    fs::create_dir(pki.path("directory")).unwrap();
    for (index, setting) in ["tls-ca", "tls-cert", "tls-key"].into_iter().enumerate() {
        let mut files = ["ca.pem", "a.pem", "a.key"];
        pki.write("truncated", &pki.read(files[index])[..100]);
        for (file, cause) in [
            ("missing", "cannot read it: No such file"),
            ("directory", "not a regular file"),
            ("empty", "in PEM format"),
            ("der", "in PEM format"),
            ("truncated", "truncated or damaged"),
        ] {
            files[index] = file;
            assert_refused(&pki, files, setting, cause);
        }
    }
}

#[test]
fn wrong_name_is_explained() {
    let Some(pki) = Pki::new() else { return };
    pki.member("a", "ca");
    let [files @ .., _] = pki.flags(["ca.pem", "a.pem", "a.key"]);
    let (status, text) = outcome(gossip(&["agent", "--check", "--tls-name=a:7946"]).args(files));
    assert!(
        status == 2 && text.contains("invalid `tls-name`: `a:7946` is not a DNS name"),
        "{text}"
    );
}

#[test]
fn tls_needs_no_key_file_once_udp_is_off() {
    let Some(pki) = Pki::new() else { return };
    pki.member("a", "ca");
    let check =
        |udp| check(&pki, ["ca.pem", "a.pem", "a.key"], &["--bind", "0.0.0.0:0", "--udp", udp]).1;
    let text = check("off");
    assert!(text.contains("\ntransport  TLS streams, udp off\n"), "{text}");
    assert!(!text.contains("`tls-key` is world-readable"), "{text}");
    for udp in ["send", "receive"] {
        let text = check(udp);
        assert!(
            text.contains("refusing to accept plaintext") && text.contains("--udp off"),
            "{text}"
        );
    }
    fs::set_permissions(pki.path("a.key"), Permissions::from_mode(0o644)).unwrap();
    assert!(check("off").contains("`tls-key` is world-readable"));
}

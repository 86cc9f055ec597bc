//! Keys and certificates from the real `openssl`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, SystemTime};

use tempfile::TempDir;

/// The name in the certificates of members.
pub(crate) const NAME: &str = "orders.internal";

/// The configuration of `openssl`. Each section after `[any]` holds the extensions of one kind of certificate.
const CONFIG: &str = "
[req]
distinguished_name = any
[ca]
default_ca = issuer
[issuer]
database = index
serial = serial
new_certs_dir = .
default_md = sha256
unique_subject = no
policy = any
[any]
commonName = supplied
[authority]
basicConstraints = critical, CA:TRUE
[member]
subjectAltName = DNS:orders.internal
extendedKeyUsage = serverAuth, clientAuth
[other_name]
subjectAltName = DNS:billing.internal
[server_only]
subjectAltName = DNS:orders.internal
extendedKeyUsage = serverAuth
[client_only]
subjectAltName = DNS:orders.internal
extendedKeyUsage = clientAuth
";

/// A directory with the CA `ca`. The certificate `x` is in `x.pem`, and its key in `x.key`.
pub(crate) struct Pki(TempDir);

impl Pki {
    /// Returns `None` if `openssl` is missing, and the test must be skipped.
    pub(crate) fn new() -> Option<Self> {
        if Command::new("openssl").arg("version").output().is_err() {
            eprintln!("SKIPPED: no openssl");
            return None;
        }
        let pki = Self(tempfile::tempdir().unwrap());
        for (file, text) in [("openssl.cnf", CONFIG), ("index", ""), ("serial", "01")] {
            pki.write(file, text);
        }
        pki.root("ca");
        Some(pki)
    }

    /// Runs `openssl` in the directory, and returns its output.
    pub(crate) fn openssl(&self, arguments: &str) -> String {
        let mut command = Command::new("openssl");
        command.args(arguments.split_whitespace()).env("OPENSSL_CONF", "openssl.cnf");
        let output = command.current_dir(&self.0).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "openssl {arguments}: {errors}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Creates a self-signed CA.
    pub(crate) fn root(&self, name: &str) {
        self.key(name);
        self.openssl(&format!(
            "req -x509 -new -key {name}.key -subj /CN={name} -extensions authority -out {name}.pem"
        ));
    }

    /// Creates the key and certificate of a member.
    pub(crate) fn member(&self, name: &str, ca: &str) {
        self.key(name);
        self.sign(name, ca, "-extensions member");
    }

    /// Creates a P-256 key in PKCS#8.
    pub(crate) fn key(&self, name: &str) {
        self.openssl(&format!(
            "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out {name}.key"
        ));
    }

    /// Certifies an existing key, with options of `openssl ca`.
    pub(crate) fn sign(&self, name: &str, ca: &str, options: &str) {
        self.openssl(&format!("req -new -key {name}.key -subj /CN={name} -out request"));
        self.openssl(&format!(
            "ca -batch -notext -in request -cert {ca}.pem -keyfile {ca}.key -days 2 -out {name}.pem {options}"
        ));
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap()
    }

    pub(crate) fn write(&self, file: &str, contents: impl AsRef<[u8]>) {
        fs::write(self.path(file), contents).unwrap();
    }

    /// Returns the agent's flags for the files with the CAs, the certificate and the key.
    pub(crate) fn flags(&self, files: [&str; 3]) -> [String; 4] {
        let [ca, cert, key] = files.map(|file| self.path(file).display().to_string());
        [
            format!("--tls-ca={ca}"),
            format!("--tls-cert={cert}"),
            format!("--tls-key={key}"),
            format!("--tls-name={NAME}"),
        ]
    }
}

/// Returns a time in the future, in the format of `openssl ca`.
pub(crate) fn date_in(seconds: u64) -> String {
    let time = SystemTime::now() + Duration::from_secs(seconds);
    humantime::format_rfc3339_seconds(time).to_string().replace(['-', ':', 'T'], "")
}

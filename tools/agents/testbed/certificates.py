"""Certificate authorities and their certificates, made by `openssl`."""

import time
from dataclasses import dataclass
from itertools import count
from pathlib import Path

from .system import run

CLUSTER_NAME = "cluster.test"
NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
# Only `openssl ca` can set the expiry to the second, and it needs a configuration file.
CONFIGURATION = """
[ca]
default_ca = authority
[authority]
database = {folder}/index
new_certs_dir = {folder}
certificate = {folder}/ca.pem
private_key = {folder}/ca.key
rand_serial = yes
unique_subject = no
default_md = sha256
copy_extensions = copy
policy = policy
[policy]
commonName = supplied
"""


@dataclass(frozen=True)
class Credentials:
    """A member's TLS files."""

    ca: Path
    certificate: Path
    key: Path
    name: str

    def flags(self) -> list[str]:
        files = [f"--tls-ca={self.ca}", f"--tls-cert={self.certificate}", f"--tls-key={self.key}"]
        return [*files, f"--tls-name={self.name}"]


class Authority:
    """A self-signed CA in a folder of its own."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.certificate = folder / "ca.pem"
        self._serial = count()
        folder.mkdir()
        (folder / "index").touch()
        (folder / "ca.cnf").write_text(CONFIGURATION.format(folder=folder))
        files: list[str | Path] = ["-keyout", folder / "ca.key", "-out", self.certificate]
        run("openssl", "req", "-x509", *NEW_KEY, "-subj", f"/CN={folder.name}", *files)

    def issue(self, name: str = CLUSTER_NAME, valid_seconds: int = 86_400) -> Credentials:
        """Issues a certificate for both ends of a connection."""
        stem = self.folder / f"member-{next(self._serial)}"
        key, request, certificate = (stem.with_suffix(suffix) for suffix in (".key", ".csr", ".pem"))
        extensions = ["-addext", f"subjectAltName=DNS:{name}", "-addext", "extendedKeyUsage=serverAuth,clientAuth"]
        run("openssl", "req", *NEW_KEY, "-subj", f"/CN={stem.name}", *extensions, "-keyout", key, "-out", request)
        expiry = time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + valid_seconds))
        files: list[str | Path] = ["-config", self.folder / "ca.cnf", "-in", request, "-out", certificate]
        run("openssl", "ca", "-batch", "-notext", "-enddate", expiry, *files)
        return Credentials(self.certificate, certificate, key, name)

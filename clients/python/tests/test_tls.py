"""Certificates that were not created by `sidelog certs`."""

import shutil
import ssl
import subprocess

import pytest

import sidelog

pytestmark = pytest.mark.skipif(shutil.which("openssl") is None, reason="it needs openssl")


def create_certificate(folder, name, *options):
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", f"{name}.key"]
    command = ["openssl", "req", "-x509", *key, "-subj", f"/CN={name}", "-out", f"{name}.pem", *options]
    subprocess.run(command, cwd=folder, check=True, capture_output=True)


def test_a_ca_without_a_key_usage_is_trusted_for_its_own_certificates(own_server, tmp_path):
    """`openssl req -x509` creates such a CA by default."""
    for name in ("ca", "other-ca"):
        create_certificate(tmp_path, name)
    extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    create_certificate(tmp_path, "server", "-CA", "ca.pem", "-CAkey", "ca.key", *extensions)
    own_server.kill()
    own_server.start("--tls-cert", "server.pem", "--tls-key", "server.key")

    with sidelog.connect(tls=sidelog.load_tls(ca=str(tmp_path / "ca.pem"))) as client:
        assert client.append("default", "trusted").offset == 0
    with pytest.raises(ssl.SSLCertVerificationError):
        sidelog.connect(tls=sidelog.load_tls(ca=str(tmp_path / "other-ca.pem")))

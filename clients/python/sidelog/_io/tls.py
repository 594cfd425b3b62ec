"""TLS settings from files. The files are read for each new connection, so a renewal needs no restart."""

from __future__ import annotations

import contextlib
import os
import ssl
import weakref
from dataclasses import dataclass

_FILE_VARIABLES = ("DIR", "CA", "CERT", "KEY")
_sources: weakref.WeakKeyDictionary[ssl.SSLContext, TlsFiles] = weakref.WeakKeyDictionary()


@dataclass(frozen=True)
class TlsFiles:
    """The paths of the TLS files. Without a CA file, the client trusts the system's CAs."""

    folder: str | None = None
    ca: str | None = None
    cert: str | None = None
    key: str | None = None

    def new_context(self) -> ssl.SSLContext:
        ca = self._ca_file()
        if self.folder and not ca and not self._find("client.pem", "tls.crt"):
            raise FileNotFoundError(f"{self.folder} has no ca.pem, ca.crt, client.pem or tls.crt")
        context = ssl.create_default_context(cafile=ca)
        # The strict checks reject CAs that the other clients accept, such as those of `openssl req -x509`.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        self._load_certificate(context)
        context.set_alpn_protocols(["sidelog/1"])
        return context

    def reload(self, context: ssl.SSLContext) -> None:
        """Updates a context in place, which keeps the options that the application has set on it."""
        self.new_context()  # raises if the files are half written, before they can damage `context`
        if ca := self._ca_file():
            context.load_verify_locations(ca)
        self._load_certificate(context)

    def _ca_file(self) -> str | None:
        return self.ca or self._find("ca.pem", "ca.crt")

    def _load_certificate(self, context: ssl.SSLContext) -> None:
        if self.cert and self.key:
            context.load_cert_chain(self.cert, self.key)
        elif cert := self._find("client.pem", "tls.crt"):
            context.load_cert_chain(cert, self._find("client-key.pem", "tls.key"))

    def _find(self, *names: str) -> str | None:
        paths = (os.path.join(self.folder, name) for name in names) if self.folder else ()
        return next((path for path in paths if os.path.exists(path)), None)


def load_tls(folder: str | None = None, ca: str | None = None) -> ssl.SSLContext:
    """Returns a context for a folder from `sidelog certs` or cert-manager, a CA file, or the system's CAs."""
    files = TlsFiles(_absolute(folder), _absolute(ca))
    context = files.new_context()
    _sources[context] = files
    return context


def tls_from_environment() -> TlsFiles | None:
    folder, ca, cert, key = (_absolute(os.environ.get(f"SIDELOG_TLS_{name}")) for name in _FILE_VARIABLES)
    switch = os.environ.get("SIDELOG_TLS", "")
    if switch not in ("", "true", "false", "1", "0"):
        raise ValueError(f"SIDELOG_TLS must be true or false, not {switch!r}")
    return TlsFiles(folder, ca, cert, key) if folder or ca or switch in ("true", "1") else None


def system_tls_from_environment() -> TlsFiles:
    """The settings for an https:// address when no variable asks for TLS."""
    cert, key = (_absolute(os.environ.get(f"SIDELOG_TLS_{name}")) for name in ("CERT", "KEY"))
    return TlsFiles(cert=cert, key=key)


def current_context(tls: ssl.SSLContext | TlsFiles) -> ssl.SSLContext:
    if isinstance(tls, TlsFiles):
        return tls.new_context()
    if tls in _sources:
        # The files may have been temporary. The context then keeps what it has loaded.
        with contextlib.suppress(OSError):
            _sources[tls].reload(tls)
    return tls


def _absolute(path: str | None) -> str | None:
    return os.path.abspath(path) if path else None

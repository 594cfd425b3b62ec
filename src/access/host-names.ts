// The names that a request over HTTP may carry as its Host: those that the operator has given to this server,
// by --http-host, by --advertise, or in its certificate. Any other name may be DNS rebinding.
import { X509Certificate } from 'node:crypto';
import type { Settings } from '../start/config.ts';

/** The certificate in use, in PEM. It changes while the server runs. */
export interface OwnCertificate {
  readonly value: { readonly cert: Buffer };
}

/** OpenSSL gives a leading dot a meaning of its own, and throws for a null character. */
const HOST_NAME = /^[a-z0-9_][a-z0-9_.-]{0,252}$/;

export class HostNames {
  readonly #given: ReadonlySet<string>;
  readonly #tls: OwnCertificate | null;
  #parsed: { readonly pem: Buffer; readonly certificate: X509Certificate } | null = null;

  constructor({ httpHost, advertise }: Pick<Settings, 'httpHost' | 'advertise'>, tls: OwnCertificate | null) {
    const given = advertise === null ? httpHost : [...httpHost, advertise.host];
    this.#given = new Set(given.map(canonical));
    this.#tls = tls;
  }

  /** `host` has no port. */
  has(host: string): boolean {
    const name = canonical(host);
    if (this.#given.has(name)) return true;
    if (this.#tls === null || !HOST_NAME.test(name)) return false;
    const pem = this.#tls.value.cert;
    if (this.#parsed?.pem !== pem) this.#parsed = { pem, certificate: new X509Certificate(pem) };
    return this.#parsed.certificate.checkHost(name) !== undefined;
  }
}

/** In lower case, and without the dot that ends a fully qualified name. */
function canonical(host: string): string {
  return host.toLowerCase().replace(/\.$/, '');
}

// Tracks the expiry of the client certificates of this node's forwards and mirrors. The upstream may reject an expired
// certificate without giving a reason, and the node cannot fetch a new one by itself.
import { X509Certificate } from 'node:crypto';
import type { Forward } from '../features/forwards/upstream.ts';
import type { Logger } from '../text/logger.ts';
import { type CertificateUser, ExpiryWatch } from './expiry-watch.ts';

const LOOK_EVERY_MS = 2000;

export type CertificateSource = CertificateUser & Pick<Forward, 'certificate'>;

class ForwardCertificate {
  readonly user: CertificateUser;
  readonly watch: ExpiryWatch;
  /**
   * The current certificate. The object is replaced when the certificate changes, which `ExpiryWatch` detects
   * by identity.
   */
  present = { pem: '', expiresMs: Number.POSITIVE_INFINITY };
  readonly #read: () => string;

  constructor(user: CertificateUser, read: () => string) {
    this.user = user;
    this.watch = new ExpiryWatch(user);
    this.#read = read;
  }

  look(): void {
    try {
      const pem = this.#read();
      if (pem === this.present.pem) return;
      this.present = { pem, expiresMs: Date.parse(new X509Certificate(pem).validTo) };
    } catch (error) {
      // The forward or mirror itself reports an invalid certificate file.
      if (!(error instanceof RangeError)) throw error;
    }
  }
}

export class ForwardCertificates {
  readonly #certificates: readonly ForwardCertificate[];
  #lookedMs = Number.NEGATIVE_INFINITY;

  constructor(forwards: readonly Forward[], mirrors: readonly CertificateSource[] = []) {
    const sources = forwards.map(
      (one): CertificateSource => ({ ...one, kind: 'forward', name: one.settings.name }),
    );
    this.#certificates = [...sources, ...mirrors].flatMap(({ kind, name, certificate }) =>
      certificate === undefined ? [] : [new ForwardCertificate({ kind, name }, certificate)],
    );
    for (const certificate of this.#certificates) certificate.look();
  }

  /** `nowMs` is monotonic. */
  tick(nowMs: number, logger: Logger): void {
    if (this.#certificates.length === 0 || nowMs - this.#lookedMs < LOOK_EVERY_MS) return;
    this.#lookedMs = nowMs;
    for (const certificate of this.#certificates) {
      certificate.look();
      certificate.watch.tick(certificate.present, logger);
    }
  }

  /** Returns the expiry time of each certificate, in Unix milliseconds. */
  expiries(): (CertificateUser & { readonly expiresMs: number })[] {
    return this.#certificates.map(({ user, present }) => ({ ...user, expiresMs: present.expiresMs }));
  }
}

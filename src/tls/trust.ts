// Whose certificates are trusted, and whom they name. TLS has checked by then that some configured authority
// stands behind a certificate. Which one does (chain.ts), and what was revoked, is judged here, also for
// connections that are open already.
//
// Invariant: only the authority of the nodes vouches for a node, whatever else a certificate of another one says.
import { createHash } from 'node:crypto';
import type { X509Certificate } from 'node:crypto';
import { printable } from '../text/printable.ts';
import { tryOr } from '../wire/errors.ts';
import { asTrustAnchor, hasIssued, hasPath } from './chain.ts';
import type { Shown } from './shown.ts';
import { nameKey, partsOf, urisIn } from './x509.ts';

/** Names that clients without a certificate or token have. */
export const RESERVED: ReadonlySet<string> = new Set(['local', 'anonymous']);

/** Either the name of the client, or why it is not believed. */
export type Verdict = { readonly name: string } | { readonly fault: string };

/** How a certificate is called in a list of revoked ones. `issuer` is a name in DER. Throws RangeError. */
export function revocationKey(issuer: Buffer, serial: string): string {
  return revocationKeysOf(issuer)(serial);
}

/** Like `revocationKey`, for many certificates of one issuer. */
export function revocationKeysOf(issuer: Buffer): (serial: string) => string {
  const digest = createHash('sha256').update(nameKey(issuer)).digest('hex').slice(0, 32);
  return (serial) => `${digest}:${serial.toLowerCase().replace(/^0+(?=.)/, '')}`;
}

/** Revocations that do not depend on the current files, and that can grow at any time. */
export interface KnownRevocations {
  readonly version: number;
  /** By `revocationKey`. */
  readonly certificates: Pick<ReadonlySet<string>, 'has' | 'size'>;
}

const NONE_KNOWN: KnownRevocations = { version: 0, certificates: new Set() };

/** What some authorities say of a certificate. `revoked`: each path to them has a revoked certificate. */
type Standing = 'vouched' | 'revoked' | 'unknown';

export class Trust {
  /** Who vouches for clients; empty where certificates tell nothing of them. */
  readonly clients: readonly X509Certificate[];
  readonly nodes: readonly X509Certificate[];
  /** By `revocationKey`. */
  readonly revoked: ReadonlySet<string>;
  readonly #configured: readonly X509Certificate[];
  /** A path costs a signature check for each link, so it is built once for a connection. */
  #standings = { clients: new WeakMap<Shown, Standing>(), nodes: new WeakMap<Shown, Standing>() };
  readonly #known: KnownRevocations;
  /** The version of `#known` for which the standings are valid. */
  #knownVersion = 0;

  constructor(clients: readonly X509Certificate[], nodes: readonly X509Certificate[], revoked: ReadonlySet<string>, known = NONE_KNOWN) {
    this.#known = known;
    this.clients = clients;
    this.nodes = nodes;
    this.revoked = revoked;
    this.#configured = [...new Map([...clients, ...nodes].map((one) => [one.fingerprint256, one])).values()];
  }

  /** All authorities as TLS wants them; undefined where there are none, because TLS would then ask those of the system. */
  get authorities(): string[] | undefined {
    return this.#configured.length === 0 ? undefined : this.#configured.map(asTrustAnchor);
  }

  /** Those of the nodes alone, for a connection to another node. */
  get nodeAuthorities(): string[] {
    return this.nodes.map(asTrustAnchor);
  }

  /** Whether a list names this very certificate. */
  isRevoked({ raw, serialNumber }: X509Certificate): boolean {
    if (!this.#hasRevocations) return false;
    const key = revocationKey(partsOf(raw).issuer, serialNumber);
    return this.revoked.has(key) || this.#known.certificates.has(key);
  }

  get #hasRevocations(): boolean {
    return this.revoked.size > 0 || this.#known.certificates.size > 0;
  }

  /** Whether the certificate of a connection, or an authority above it, is revoked. */
  hasRevoked(shown: Shown | null): boolean {
    if (shown === null || shown.fault !== '' || !this.#hasRevocations) return false;
    return this.#standing(shown, 'clients') === 'revoked' || this.#standing(shown, 'nodes') === 'revoked';
  }

  /** Who a client is: the common name of its certificate, or else its first URI. */
  judgeClient(shown: Shown): Verdict {
    const { certificate, fault } = shown;
    if (fault !== '') return { fault: explain(fault) };
    const standing = this.#standing(shown, 'clients');
    if (standing === 'unknown') return { fault: explain('UNABLE_TO_GET_ISSUER_CERT') };
    if (standing === 'revoked') {
      const what = this.isRevoked(certificate) ? 'the certificate' : 'the authority of the certificate';
      return { fault: `${what} was revoked` };
    }
    // The name goes into logs and error messages.
    const name = printable(commonName(certificate) || (uris(certificate)[0] ?? ''));
    if (name === '') return { fault: 'the certificate names nobody: it has no common name and no URI' };
    return RESERVED.has(name) ? { fault: `the certificate names "${name}", which is kept for clients without one` } : { name };
  }

  /** The URI `sidelog://[CLUSTER]/node/NAME` of another node; '' when it has not proved to be one. */
  nodeUri(shown: Shown | null): string {
    if (shown === null || shown.fault !== '' || this.#standing(shown, 'nodes') !== 'vouched') return '';
    return nodeUriOf(shown.certificate);
  }

  #standing(shown: Shown, purpose: 'clients' | 'nodes'): Standing {
    if (this.#knownVersion !== this.#known.version) {
      this.#knownVersion = this.#known.version;
      this.#standings = { clients: new WeakMap(), nodes: new WeakMap() };
    }
    const standing = this.#standings[purpose].get(shown) ?? this.#findStanding(shown, this[purpose]);
    this.#standings[purpose].set(shown, standing);
    return standing;
  }

  #findStanding({ certificate, sent, atMs }: Shown, anchors: readonly X509Certificate[]): Standing {
    const rules = { configured: this.#configured, sent, atMs };
    try {
      const isUsable = (one: X509Certificate): boolean => !this.#isCutOff(one, new Set());
      if (hasPath(certificate, anchors, { ...rules, isUsable })) return 'vouched';
      return hasPath(certificate, anchors, { ...rules, isUsable: () => true }) ? 'revoked' : 'unknown';
    } catch (error) {
      // OpenSSL reads encodings that are not DER, and Node throws for a key of a type that it does not know.
      const isOfNode = (error as NodeJS.ErrnoException).code !== undefined;
      if (error instanceof RangeError || isOfNode) return 'unknown';
      throw error;
    }
  }

  /** A path ends at the first configured authority. In a bundle, a revoked one may stand above that. */
  #isCutOff(certificate: X509Certificate, seen: Set<X509Certificate>): boolean {
    if (!this.#hasRevocations) return false;
    if (this.isRevoked(certificate)) return true;
    const own = this.#configured.find(({ fingerprint256 }) => fingerprint256 === certificate.fingerprint256);
    if (own === undefined || seen.has(own)) return false;
    seen.add(own);
    const issuers = this.#configured.filter((issuer) => hasIssued(issuer, own));
    return issuers.length > 0 && issuers.every((issuer) => this.#isCutOff(issuer, seen));
  }
}

/** OpenSSL's word as a sentence. */
function explain(fault: string): string {
  if (fault === 'CERT_HAS_EXPIRED') return 'the certificate has expired';
  if (fault === 'CERT_NOT_YET_VALID') return 'the certificate is not valid yet: is a clock wrong?';
  if (/^(UNABLE_TO_|SELF_SIGNED|DEPTH_ZERO)/.test(fault)) return 'the certificate is signed by an authority that this server does not know';
  return `the certificate is not accepted: ${fault}`;
}

/** '' when there is none, or several, or the subject cannot be read. */
function commonName(certificate: X509Certificate): string {
  const { CN } = (certificate.toLegacyObject().subject ?? {}) as { CN?: string | string[] };
  return typeof CN === 'string' ? CN : '';
}

/** The URI that makes a certificate one of a node; '' when it has none. */
export function nodeUriOf(certificate: X509Certificate): string {
  return printable(uris(certificate).find((uri) => /^sidelog:\/\/[^/]*\/node\//.test(uri)) ?? '');
}

function uris({ raw }: X509Certificate): string[] {
  return tryOr(() => urisIn(raw), [], RangeError);
}

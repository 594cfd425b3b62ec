// Builds certification paths (RFC 5280 §6.1) to determine which certificate authorities actually vouch for a
// certificate.
//
// TLS reports only that one of the configured authorities does. `getPeerCertificate(true)` links the
// certificates that the peer sent by name, without checking signatures. The path is therefore rebuilt here.
import type { X509Certificate } from 'node:crypto';
import { pem, sequence } from './der.ts';
import { basicConstraintsOf, CLIENT_AUTH, pathLengthOf, SERVER_AUTH } from './x509.ts';

interface PathRules {
  /** The authorities that the operator has configured, for any purpose. */
  readonly configured: readonly X509Certificate[];
  /** The certificates that the peer sent along with its own. */
  readonly sent: readonly X509Certificate[];
  /** The time, in Unix milliseconds, at which every certificate in the path must be valid. */
  readonly atMs: number;
  /** Whether a certificate may be part of the path. */
  isUsable(certificate: X509Certificate): boolean;
}

/** Whether verified links lead from `leaf` to one of `anchors`, which need not be a root. */
export function hasPath(
  leaf: X509Certificate,
  anchors: readonly X509Certificate[],
  rules: PathRules,
): boolean {
  const reached = new Set([leaf.fingerprint256]);
  // Breadth first, so each certificate is reached once, and with the fewest intermediates below it.
  const queue = [{ certificate: leaf, intermediates: 0 }];
  for (const { certificate, intermediates } of queue) {
    if (!rules.isUsable(certificate)) continue;
    if (anchors.some((anchor) => anchor.fingerprint256 === certificate.fingerprint256)) return true;
    for (const issuer of issuersOf(certificate, rules)) {
      if (reached.has(issuer.fingerprint256) || intermediates > pathLengthOf(issuer.raw)) continue;
      reached.add(issuer.fingerprint256);
      // A self-issued certificate, which an authority uses for key rollover, does not count toward the path
      // length (§6.1.4 l).
      const counted = issuer.subject === issuer.issuer ? 0 : 1;
      queue.push({ certificate: issuer, intermediates: intermediates + counted });
    }
  }
  return false;
}

/**
 * Returns the valid issuers of a certificate. As in OpenSSL, a configured issuer takes precedence over any
 * that the peer sent. The path is therefore the one whose name constraints and key usages TLS has checked,
 * and a peer cannot put another authority above a configured one.
 */
function issuersOf(certificate: X509Certificate, { configured, sent, atMs }: PathRules): X509Certificate[] {
  const fits = (issuer: X509Certificate): boolean =>
    isValidAt(issuer, atMs) && hasIssued(issuer, certificate);
  const known = configured.filter(fits);
  return known.length > 0 ? known : sent.filter(fits);
}

export function hasIssued(issuer: X509Certificate, certificate: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && isAuthority(issuer) && certificate.verify(issuer.publicKey);
}

/** Like OpenSSL, this also accepts an old root without basic constraints, such as a version 1 certificate. */
function isAuthority({ ca, subject, issuer, raw }: X509Certificate): boolean {
  return ca || (subject === issuer && basicConstraintsOf(raw) === null);
}

function isValidAt({ validFrom, validTo }: X509Certificate, atMs: number): boolean {
  // Certificate times have a resolution of one second, and the validity period includes its last second.
  return Date.parse(validFrom) <= atMs && atMs < Date.parse(validTo) + 1000;
}

/**
 * Encodes an authority as a trust anchor for TLS. OpenSSL ends a chain only at a root, or at a certificate
 * that is marked as trusted (openssl-verification-options(1), "Trust Anchors"). Node's
 * `allowPartialTrustChain` would have the same effect, but tls.Server does not pass that option through.
 */
export function asTrustAnchor(authority: X509Certificate): string {
  if (!authority.ca || hasIssued(authority, authority)) return authority.toString();
  const trustedFor = sequence(sequence(SERVER_AUTH, CLIENT_AUTH));
  return pem('TRUSTED CERTIFICATE', Buffer.concat([authority.raw, trustedFor]));
}

// The certificate that the other side of a connection has shown. Whether it is believed is for trust.ts to say.
import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls';
import { isTls } from './node-tls.ts';

/** Certificates of one peer that are looked at, its own included. */
const CHAIN_LENGTH_MAX = 10;

export interface Shown {
  readonly certificate: X509Certificate;
  /** Why TLS does not believe it, in OpenSSL's word; '' when it does. */
  readonly fault: string;
  /** The certificates that claim to stand above it. None of these links is verified. */
  readonly sent: readonly X509Certificate[];
  /** Unix ms at which it was shown. */
  readonly atMs: number;
}

/** HTTP asks with each request of a connection. */
const shownOn = new WeakMap<TLSSocket, Shown>();

/** Null in plaintext, and where none was shown. */
export function shownBy(socket: Socket): Shown | null {
  if (!isTls(socket)) return null;
  const known = shownOn.get(socket);
  if (known !== undefined) return known;
  // Not getPeerX509Certificate, which takes the certificate away from a client's socket: a second call finds none.
  // Of a connection that has ended it is null, whatever the types say.
  const first = socket.getPeerCertificate(true) as DetailedPeerCertificate | null;
  if (first?.raw === undefined) return null;
  const { authorized, authorizationError } = socket;
  const fault = authorized
    ? ''
    : String(
        (authorizationError as { code?: string } | undefined)?.code ??
          authorizationError ??
          'it was not checked',
      );
  const [certificate, ...sent] = linkedFrom(first).map(({ raw }) => new X509Certificate(raw));
  const shown = { certificate: certificate!, fault, sent, atMs: Date.now() };
  shownOn.set(socket, shown);
  return shown;
}

function linkedFrom(first: DetailedPeerCertificate): DetailedPeerCertificate[] {
  const chain = [first];
  while (chain.length < CHAIN_LENGTH_MAX) {
    const next = chain.at(-1)!.issuerCertificate as DetailedPeerCertificate | undefined;
    // A root names itself as its issuer.
    if (next?.raw === undefined || chain.includes(next)) break;
    chain.push(next);
  }
  return chain;
}

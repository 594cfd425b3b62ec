// The files of TLS: the certificate that this node shows, and the authorities whose certificates it believes. Read and
// checked at the start, and whenever they change (watched.ts).
//
// Invariant: the served certificate fits its key.
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { SettingError } from '../start/config.ts';
import type { Settings } from '../start/config.ts';
import { decodePem } from '../text/lines.ts';
import { asTrustAnchor } from '../tls/chain.ts';
import { fromPem, pem } from '../tls/der.ts';
import { findTlsFiles } from '../tls/folder.ts';
import type { TlsIdentity } from '../tls/listener.ts';
import { nodeTls } from '../tls/node-tls.ts';
import { readRevocationLists } from '../tls/revocation.ts';
import { nodeUriOf, revocationKeysOf, Trust } from '../tls/trust.ts';
import { nameKey, partsOf } from '../tls/x509.ts';
import type { Source } from '../start/watched.ts';
import { withErrorLabel } from '../wire/errors.ts';
import { isoTime } from './expiry-watch.ts';
import { Revocations } from './revocations.ts';
import type { Revoked } from './revocations.ts';
import { readSettingFile } from './setting-file.ts';
import { shellWord } from '../wire/shell-word.ts';

export interface TlsFiles extends TlsIdentity {
  /** Unix ms between which the certificate is valid. */
  readonly beginsMs: number;
  readonly expiresMs: number;
  readonly trust: Trust;
  /** The node that the certificate names; '' when it names none. */
  readonly nodeName: string;
  /** The id of the cluster that the certificate is bound to, if any. */
  readonly nodeCluster: string | undefined;
  /** Whether there is a list of revoked certificates. */
  readonly hasRevocations: boolean;
}

const TLS_FILES = ['cert', 'key', 'clientCa', 'clusterCa', 'crl'] as const;
type TlsFile = (typeof TLS_FILES)[number];

interface Place {
  /** How the user named it. */
  readonly flag: string;
  readonly path: string;
  /** There need not be such a file. */
  readonly isOptional?: true;
}
export type TlsPaths = { readonly [File in TlsFile]: Place | null };

/** Where the files are, given --tls-cert or --tls-dir. Throws SettingError when --tls-dir lacks one. */
export function tlsPaths({ tlsCert, tlsKey, tlsDir, clientCa, clusterCa, crl }: Settings): TlsPaths {
  const found = tlsDir === null ? { ca: null, cert: null, key: null } : findTlsFiles(tlsDir, 'server');
  const place = (flag: string, given: string | null, inFolder: string | null): Place | null => {
    if (given !== null) return { flag, path: given };
    return inFolder === null ? null : { flag: '--tls-dir', path: inFolder };
  };
  const paths = {
    cert: place('--tls-cert', tlsCert, found.cert), key: place('--tls-key', tlsKey, found.key), crl: crl === null && tlsDir !== null ? { flag: '--tls-dir', path: join(tlsDir, 'crl.pem'), isOptional: true as const } : place('--crl', crl, null),
    clientCa: place('--client-ca', clientCa, found.ca), clusterCa: place('--cluster-ca', clusterCa, found.ca),
  };
  if (paths.cert !== null && paths.key !== null) return paths;
  throw new SettingError(`--tls-dir ${tlsDir}: has no server.pem with server-key.pem, nor tls.crt with tls.key; make them with: sidelog certs init --dir ${shellWord(tlsDir!)}`);
}

/** The contents of the files, in the order of TLS_FILES; empty for those that are not used or need not be there. */
function readTlsFiles(paths: TlsPaths): Promise<Buffer[]> {
  return Promise.all(TLS_FILES.map((file) => readTlsFile(paths[file])));
}

async function readTlsFile(place: Place | null): Promise<Buffer> {
  if (place === null || (place.isOptional && !existsSync(place.path))) return Buffer.alloc(0);
  return readSettingFile(place.flag, place.path);
}

/** Checks what was read, and adds its revocations to `known`. Throws SettingError. */
function checkTlsFiles(paths: TlsPaths, contents: readonly Buffer[], known: Revocations): TlsFiles {
  for (const [i, file] of TLS_FILES.entries()) {
    const place = paths[file];
    if (place !== null) withErrorLabel(SettingError, named(place), () => decodePem(contents[i]!));
  }
  const [cert, key, clientCa, clusterCa, crl] = contents as [Buffer, Buffer, Buffer, Buffer, Buffer];
  const [certPlace, keyPlace] = [paths.cert!, paths.key!];
  const noCertificate = `${named(certPlace)}: is not a certificate in PEM`;
  const certificate = attempt(noCertificate, () => new X509Certificate(cert));
  const privateKey = attempt(`${named(keyPlace)}: is not an unencrypted private key in PEM`, () => createPrivateKey(key));
  attempt(noCertificate, () => nodeTls().createSecureContext({ cert }));
  // TLS silently accepts a key of another type than the certificate's, and then no handshake succeeds.
  if (!certificate.checkPrivateKey(privateKey)) throw new SettingError(`${named(keyPlace)}: is not the key of the certificate in ${certPlace.path}`);
  const clients = authoritiesIn(paths.clientCa, clientCa);
  const nodeUri = nodeUriOf(certificate);
  // The authority of a folder names the nodes too, if this node itself has such a name.
  const nodes = paths.clusterCa?.flag === '--tls-dir' && nodeUri === '' ? [] : authoritiesIn(paths.clusterCa, clusterCa);
  const revoked = revokedIn(paths.crl, crl, [...clients, ...nodes]);
  known.add(revoked);
  return {
    cert, key, beginsMs: Date.parse(certificate.validFrom), expiresMs: Date.parse(certificate.validTo),
    trust: new Trust(clients, nodes, new Set(revoked.map(({ id }) => id)), known),
    nodeCluster: nodeUri.split('/')[2] || undefined,
    nodeName: nodeUri.slice(nodeUri.lastIndexOf('/') + 1), hasRevocations: crl.length > 0,
  };
}

/** The files as a setting that changes with them. */
export function tlsSource(paths: TlsPaths, known = new Revocations()): Source<TlsFiles> {
  const { path } = paths.cert!;
  return {
    what: 'certificate',
    file: path,
    read: () => readTlsFiles(paths),
    parse: (contents) => checkTlsFiles(paths, contents, known),
    async salvage({ trust }) {
      known.add(revokedIn(paths.crl, await readTlsFile(paths.crl), [...trust.clients, ...trust.nodes]));
      return null;
    },
    compare(found, present) {
      const nowMs = Date.now();
      if (!isValid(found, nowMs) && isValid(present, nowMs)) {
        const period = `from ${isoTime(found.beginsMs)} to ${isoTime(found.expiresMs)}`;
        throw new SettingError(`${named(paths.cert!)}: is valid only ${period}`);
      }
      if (found.nodeName !== present.nodeName && present.trust.nodes.length > 0) {
        throw new SettingError(`${named(paths.cert!)}: is not of the node ${present.nodeName}, as the one in use; a node keeps its name`);
      }
      if (present.hasRevocations && !found.hasRevocations) throw new SettingError(`${named(paths.crl!)}: is gone, with the certificates that it revoked`);
    },
    describe: ({ cert, expiresMs }, former) => ({ ...(cert.equals(former.cert) ? { event: 'authorities or revocations changed' } : {}), expires: isoTime(expiresMs) }),
  };
}

function isValid({ beginsMs, expiresMs }: TlsFiles, nowMs: number): boolean {
  return beginsMs <= nowMs && nowMs <= expiresMs;
}

const named = ({ flag, path }: Place): string => `${flag} ${path}`;

function authoritiesIn(place: Place | null, content: Buffer): X509Certificate[] {
  if (place === null) return [];
  const wrong = `${named(place)}: is not a certificate in PEM`;
  const found = fromPem('CERTIFICATE', content.toString('latin1')).map((der) => attempt(wrong, () => new X509Certificate(pem('CERTIFICATE', der))));
  if (found.length === 0) throw new SettingError(wrong);
  // A key that cannot be used is found now, and not when the listener takes the file.
  attempt(wrong, () => found.map(asTrustAnchor));
  return found;
}

/** What was revoked, by `revocationKey`. */
function revokedIn(place: Place | null, content: Buffer, authorities: readonly X509Certificate[]): Revoked[] {
  if (place === null || content.length === 0) return [];
  const wrong = `${named(place)}: is not a list of revoked certificates in PEM`;
  const lists = attempt(wrong, () => readRevocationLists(content.toString('latin1')));
  const issuers = attempt(wrong, () => lists.map(({ issuer }) => nameKey(issuer)));
  // The list of an intermediate's own issuer can revoke that intermediate.
  const parts = authorities.map(({ raw }) => partsOf(raw));
  const known = parts.flatMap(({ subject, issuer }) => [subject, issuer]);
  // Beside a list that belongs here, the others may be of intermediates that only clients bring along.
  if (!known.some((name) => issuers.includes(nameKey(name)))) {
    throw new SettingError(
      `${named(place)}: is a list of another authority than those of --client-ca and --cluster-ca; ` +
        "if it is an intermediate's, add that intermediate's certificate to their file",
    );
  }
  return lists.flatMap(({ issuer, revoked }) => {
    const keyOf = revocationKeysOf(issuer);
    return revoked.map(({ serial, sinceMs }): Revoked => ({ kind: 'certificate', id: keyOf(serial), sinceMs }));
  });
}

function attempt<T>(wrong: string, parse: () => T): T {
  return withErrorLabel(SettingError, wrong, parse);
}

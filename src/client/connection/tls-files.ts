// TLS settings that come from files. The files are read for each new connection, so that a long-running
// application picks up a renewed certificate.
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createSecureContext } from 'node:tls';
import type { TlsOptions } from '../types.ts';

const PEM_SIZE_MAX = 4 * 1024 * 1024;

/** Returns the settings for a new connection. Never throws. */
export type TlsSource = () => TlsOptions;

export interface TlsPaths {
  readonly ca?: string | undefined;
  /** `cert` and `key` are given together or not at all. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** PEM in `options` takes precedence over `paths`, and those over `options.dir`. @throws TypeError */
export function tlsSource(options: TlsOptions, paths: TlsPaths = {}): TlsSource {
  const fixed = { ...options };
  if (fixed.dir === undefined && paths.ca === undefined && paths.cert === undefined) return () => fixed;
  let current = load(fixed, paths);
  let lastWarning: string | null = null;
  return () => {
    try {
      current = load(fixed, paths);
      lastWarning = null;
    } catch (error) {
      // During a renewal a file may be missing, or the key may not match the certificate yet.
      const warning = `${(error as Error).message}; the previous TLS files stay in use`;
      if (warning !== lastWarning) process.emitWarning(warning, 'SidelogWarning');
      lastWarning = warning;
    }
    return current;
  };
}

function load(options: TlsOptions, given: TlsPaths): TlsOptions {
  const found = options.dir === undefined ? {} : pathsIn(options.dir);
  const identity = given.cert === undefined ? found : given;
  const tls = { ...options, ca: options.ca ?? readPem(given.ca ?? found.ca) };
  if (options.cert !== undefined || identity.cert === undefined) return tls;
  const pair = { cert: readPem(identity.cert), key: readPem(identity.key) };
  try {
    createSecureContext(pair);
  } catch (cause) {
    const problem = `${identity.cert} and ${identity.key} are not a certificate and its private key`;
    throw new TypeError(`${problem}: ${(cause as Error).message}`, { cause });
  }
  return { ...tls, ...pair };
}

/** The files have the names that `sidelog certs` gives them, or those of a Kubernetes secret. */
function pathsIn(dir: string): TlsPaths {
  const find = (...names: string[]): string | undefined =>
    names.map((name) => join(dir, name)).find(existsSync);
  const ca = find('ca.pem', 'ca.crt');
  const cert = find('client.pem', 'tls.crt');
  const key = find('client-key.pem', 'tls.key');
  if (ca === undefined && cert === undefined) {
    const names = 'ca.pem, ca.crt, client.pem or tls.crt';
    throw new TypeError(`the TLS folder ${dir} has no ${names}; see: sidelog certs --help`);
  }
  if (cert !== undefined && key === undefined) {
    throw new TypeError(`the TLS folder ${dir} has a certificate, but no client-key.pem or tls.key`);
  }
  return { ca, cert, key };
}

function readPem(path: string | undefined): string | undefined {
  if (path === undefined) return undefined;
  try {
    const stats = statSync(path);
    if (!stats.isFile() || stats.size > PEM_SIZE_MAX)
      throw new RangeError('expected a regular file of at most 4 MiB');
    const text = readFileSync(path, 'utf8');
    if (!text.includes('-----END ')) throw new RangeError('it is not in PEM format, or not in UTF-8');
    return text;
  } catch (cause) {
    throw new TypeError(`the TLS file ${path} cannot be read: ${(cause as Error).message}`, { cause });
  }
}

// Loads the credentials and trusted CAs of a forward or push. The files are read immediately, so an invalid
// one throws RangeError at startup.
import { createPrivateKey, X509Certificate } from 'node:crypto';
import type { TlsOptions } from '../../client/types.ts';
import { excerpt } from '../../text/lines.ts';
import { isLoopback } from '../../text/units.ts';
import { findTlsFiles } from '../../tls/folder.ts';
import type { HttpCredentials, HttpRoute } from '../../features/forwards/targets/http.ts';
import type { SaslLogin } from '../../features/forwards/targets/kafka/sasl.ts';
import { hostOf } from '../../outbound/dial.ts';
import { basicLoginOf, type Environment } from '../../outbound/proxy.ts';
import type { FileKey, ConnectionOptions, ForwardOptions } from './options.ts';
import { chooseProxy } from './proxy.ts';
import {
  parseCertificates,
  parseHeaders,
  parsePassword,
  parsePrivateKey,
  parseSigningKeys,
  parseToken,
  type Reread,
  reread,
} from './secret-files.ts';
import type { HttpTarget } from './target.ts';

const PUBLIC_HEADERS = ['accept', 'content-type', 'host', 'user-agent'];

function optional<T>(key: FileKey, path: string | null | undefined, parse: (text: string) => T) {
  return path == null ? (): undefined => undefined : reread(key, path, parse);
}

/** `make` runs again only when one of the inputs has changed. */
function derived<T>(inputs: readonly Reread<unknown>[], make: () => T): Reread<T> {
  let seen = inputs.map((input) => input());
  let value = make();
  return () => {
    const found = inputs.map((input) => input());
    if (found.some((input, i) => input !== seen[i])) value = make();
    seen = found;
    return value;
  };
}

export function tokenOf({ files }: ConnectionOptions): Reread<string | undefined> {
  return optional('tokenFile', files.tokenFile, parseToken);
}

/** Returns null for a forward without SASL. */
export function saslLoginOf({ sasl, files }: ForwardOptions): Reread<SaslLogin> | null {
  if (sasl === null) return null;
  const password = reread('saslPasswordFile', files.saslPasswordFile!, parsePassword);
  return derived([password], () => ({ ...sasl, password: password() }));
}

export function tlsOf({ files, servername }: ConnectionOptions): Reread<TlsOptions> {
  const folder = files.tlsDir === undefined ? null : findTlsFiles(files.tlsDir, 'client');
  if (folder !== null && folder.ca === null && folder.cert === null) {
    throw new RangeError(
      `tlsDir ${excerpt(files.tlsDir!)}: has no ca.pem or client.pem; see: sidelog certs --help`,
    );
  }
  if (folder !== null && files.tlsCert === undefined && (folder.cert === null) !== (folder.key === null)) {
    throw new RangeError(`tlsDir ${excerpt(files.tlsDir!)}: needs both client.pem and client-key.pem`);
  }
  const ca = optional('tlsCa', files.tlsCa ?? folder?.ca, parseCertificates);
  const cert = optional('tlsCert', files.tlsCert ?? folder?.cert, parseCertificates);
  const key = optional('tlsKey', files.tlsKey ?? folder?.key, parsePrivateKey);
  return derived([ca, cert, key], () => {
    const tls = { ca: ca(), cert: cert(), key: key(), servername };
    if (tls.cert === undefined) return tls;
    if (new X509Certificate(tls.cert).checkPrivateKey(createPrivateKey(tls.key!))) return tls;
    throw new RangeError('tlsKey is not the key of the certificate in tlsCert');
  });
}

/** How to reach an HTTP target, and what to authenticate with. */
export function httpRouteOf(
  options: ConnectionOptions,
  target: HttpTarget,
  environment: Environment,
): HttpRoute {
  const tls = tlsOf(options);
  const { proxy, connectNote } = chooseProxy(target, options.proxy, environment, options.noun);
  if (proxy !== undefined && !options.usesTls && !options.allowsPlaintext && !isLoopback(hostOf(proxy))) {
    throw new RangeError('records would go to the proxy unencrypted; use https://, or set allowPlaintext');
  }
  const { url } = target;
  return { url, proxy, tls, connectNote, credentials: httpCredentialsOf(options, url) };
}

function httpCredentialsOf(options: ConnectionOptions, url: URL): Reread<HttpCredentials> {
  const { files } = options;
  const token = tokenOf(options);
  const fromFile = optional('headersFile', files.headersFile, parseHeaders);
  const keys = optional('signingKeyFile', files.signingKeyFile, parseSigningKeys);
  const basic = basicLoginOf(url);
  return derived([token, fromFile, keys], () => {
    const headers = { ...fromFile() };
    const bearer = token() === undefined ? undefined : `Bearer ${token()}`;
    const [authorization, second] = [headers.authorization, bearer, basic].filter((one) => one !== undefined);
    if (second !== undefined) {
      throw new RangeError(
        'Authorization is set twice; use one of headersFile, tokenFile or a user in the URL',
      );
    }
    if (authorization !== undefined) headers.authorization = authorization;
    const signingKeys = keys() ?? [];
    const secrets = [...secretsOfHeaders(headers), ...signingKeys.map((key) => key.toString('base64'))];
    return { headers, signingKeys, secrets };
  });
}

function secretsOfHeaders(headers: Readonly<Record<string, string>>): string[] {
  return Object.entries(headers).flatMap(([name, value]) => {
    if (PUBLIC_HEADERS.includes(name)) return [];
    const [, scheme = '', secret = value] = /^(Basic|Bearer) +(.*)$/i.exec(value) ?? [];
    const login = scheme.toLowerCase() === 'basic' ? Buffer.from(secret, 'base64').toString() : '';
    return [secret, ...secret.split(/[\s=;,]+/), ...login.split(':')];
  });
}

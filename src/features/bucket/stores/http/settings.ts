// The settings that all providers share: endpoints, plain HTTP and the proxy.
//
// Invariant: an endpoint uses TLS unless it is on loopback or the operator has allowed plaintext.
import { hostOf, portOf } from '../../../../outbound/dial.ts';
import { parseProxy, proxyVariableFor } from '../../../../outbound/proxy.ts';
import { FILE_SIZE_MAX, readInputFileSync } from '../../../../files/input-file.ts';
import { printable } from '../../../../text/printable.ts';
import { isLoopback } from '../../../../text/units.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

/** A bucket URL, an environment variable or a file is invalid. The message contains no secret. */
export class StoreSettingError extends Error {}

export interface ProxyChoice {
  readonly proxy?: URL;
  /** Appended to the error when a connection cannot be established. */
  readonly connectNote?: string;
}

const PROXY_URL = 'http://[USER:PASSWORD@]HOST:PORT';

/** Reads the file that a variable names. Throws StoreSettingError. */
export function readNamedFile(variable: string, path: string, sizeMax = FILE_SIZE_MAX.secret): string {
  try {
    return readInputFileSync(path, sizeMax).toString();
  } catch (error) {
    const reason = printable((error as Error).message);
    throw new StoreSettingError(`the file of ${variable} cannot be read: ${reason}`, { cause: error });
  }
}

/** Accepts plain HTTP for any host, because metadata services have no TLS. Throws StoreSettingError. */
export function parseHttpUrl(source: string, text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url !== null && /^https?:$/.test(url.protocol) && url.href === url.origin + url.pathname) return url;
  throw new StoreSettingError(`${source}: expected https://HOST[:PORT], without a user or a query`);
}

/** Parses the URL of a store or a token service. Throws StoreSettingError. */
export function parseEndpoint(source: string, text: string, env: Environment): URL {
  const url = parseHttpUrl(source, text);
  if (url.protocol === 'https:' || isLoopback(hostOf(url)) || allowsPlaintext(env)) return url;
  throw new StoreSettingError(
    `${source}: ${url.origin} is not encrypted; use https, or on a trusted network set ` +
      'SIDELOG_BUCKET_ALLOW_PLAINTEXT=true',
  );
}

function allowsPlaintext({ SIDELOG_BUCKET_ALLOW_PLAINTEXT: text = '' }: Environment): boolean {
  if (/^(true|1)$/i.test(text)) return true;
  if (/^(false|0|)$/i.test(text)) return false;
  throw new StoreSettingError('SIDELOG_BUCKET_ALLOW_PLAINTEXT: expected true or false');
}

/**
 * HTTPS_PROXY applies only on request, because a pod often has it for other purposes. Loopback is never
 * proxied. Throws StoreSettingError.
 */
export function chooseProxy(target: URL, env: Environment): ProxyChoice {
  const setting = env.SIDELOG_BUCKET_PROXY?.trim() ?? '';
  if (setting !== '' && setting !== 'env') {
    const choice = proxyOf('SIDELOG_BUCKET_PROXY', setting, `env, or ${PROXY_URL}`);
    return isLoopback(hostOf(target)) ? {} : choice;
  }
  const scheme = target.protocol === 'http:' ? 'http' : 'https';
  const variable = proxyVariableFor(scheme, { host: hostOf(target), port: portOf(target) }, env);
  if (variable === null) return {};
  if (setting === 'env') return proxyOf(variable.name, variable.value.trim(), PROXY_URL);
  return {
    connectNote: `${variable.name} is set, but the bucket uses it only with SIDELOG_BUCKET_PROXY=env`,
  };
}

function proxyOf(variable: string, text: string, expected: string): ProxyChoice {
  const proxy = parseProxy(text);
  if (proxy === undefined) throw new StoreSettingError(`${variable}: expected ${expected}`);
  return { proxy, connectNote: `sidelog connects through the proxy ${proxy.host}` };
}

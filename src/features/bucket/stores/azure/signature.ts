// Azure Storage's Shared Key authorization.
import { createHmac } from 'node:crypto';
import type { StoreRequest } from '../http/client.ts';

/** The signature covers these headers, in this order, and an absent one as an empty line. */
const STANDARD_HEADERS = [
  'content-encoding',
  'content-language',
  'content-length',
  'content-md5',
  'content-type',
  'date',
  'if-modified-since',
  'if-match',
  'if-none-match',
  'if-unmodified-since',
  'range',
];

function stringToSign(request: StoreRequest, account: string): string {
  const { method, path, query = {}, body } = request;
  // A length of zero is signed as an empty line.
  const headers: Record<string, string> = {
    ...request.headers,
    'content-length': String(body?.length || ''),
  };
  const azureHeaders = Object.keys(headers).filter((name) => name.startsWith('x-ms-'));
  const parameters = new Map(Object.entries(query).map(([name, value]) => [name.toLowerCase(), value]));
  return [
    method,
    ...STANDARD_HEADERS.map((name) => headers[name] ?? ''),
    ...azureHeaders.sort().map((name) => `${name}:${headers[name]}`),
    // The path is signed as it is sent, but the parameters are signed decoded, with their names in lower case.
    `/${account}${path}`,
    ...[...parameters.keys()].sort().map((name) => `${name}:${parameters.get(name)}`),
  ].join('\n');
}

/** Returns the value of the Authorization header. `key` is in base64. */
export function sharedKeyAuthorization(request: StoreRequest, account: string, key: string): string {
  const hmac = createHmac('sha256', Buffer.from(key, 'base64'));
  return `SharedKey ${account}:${hmac.update(stringToSign(request, account)).digest('base64')}`;
}

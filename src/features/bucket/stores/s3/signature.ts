// AWS Signature Version 4, in the variant that S3 requires: the path is encoded once and never normalized.
// This module does no I/O.
import { createHash, createHmac } from 'node:crypto';
import type { Expiring } from '../http/credentials.ts';

export interface Credentials extends Expiring {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

interface UnsignedRequest {
  readonly method: string;
  /** The path exactly as it is sent. See `encodePath`. */
  readonly path: string;
  /** The query string exactly as it is sent. See `encodeQuery`. */
  readonly query: string;
  /** The headers by lowercase name, including `host`. All of them are signed. */
  readonly headers: Readonly<Record<string, string>>;
  /** SHA-256 of the body, in hex. */
  readonly bodyHash: string;
}

const ALGORITHM = 'AWS4-HMAC-SHA256';

/** Returns the request's headers plus the signature headers. */
export function signedHeaders(
  request: UnsignedRequest,
  { accessKeyId, secretAccessKey, sessionToken }: Credentials,
  region: string,
  nowMs: number,
): Record<string, string> {
  const { method, path, query, bodyHash } = request;
  const time = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, '');
  const headers: Record<string, string> = {
    ...request.headers,
    'x-amz-content-sha256': bodyHash,
    'x-amz-date': time,
    ...(sessionToken === undefined ? {} : { 'x-amz-security-token': sessionToken }),
  };
  const names = Object.keys(headers).sort();
  const lines = names.map((name) => `${name}:${headers[name]!.trim().replace(/ +/g, ' ')}`);
  const canonical = [method, path, query, ...lines, '', names.join(';'), bodyHash].join('\n');
  const scope = [time.slice(0, 8), region, 's3', 'aws4_request'];
  const digest = createHash('sha256').update(canonical).digest('hex');
  const key = scope.reduce(hmac, Buffer.from(`AWS4${secretAccessKey}`));
  const signature = hmac(key, [ALGORITHM, time, scope.join('/'), digest].join('\n')).toString('hex');
  const credential = [accessKeyId, ...scope].join('/');
  const authorization = `Credential=${credential}, SignedHeaders=${names.join(';')}, Signature=${signature}`;
  return { ...headers, authorization: `${ALGORITHM} ${authorization}` };
}

function hmac(key: Buffer, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest();
}

// One HTTP request and its answer, bounded in time and in size whatever the other side does. Redirects are
// answers like any other.
import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import type { LookupFunction } from 'node:net';
import { exactDuration } from '../text/units.ts';
import { resolveHost } from '../tls/dial.ts';

/** Bytes of an answer's body that are read. A longer one ends its connection. */
export const ANSWER_SIZE_MAX = 64 * 1024;
/** The status decides, so the body after it is waited for only briefly. */
export const ANSWER_BODY_MS = 1000;

export interface RawAnswer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  /** As much of it as came in time. */
  readonly body: Buffer;
}

/** Sends `body`. Rejects only if no status has come. */
export function exchange(request: ClientRequest, body: Buffer, timeoutMs: number): Promise<RawAnswer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let size = 0;
    let response: IncomingMessage | null = null;
    let isOver = false;
    const end = (error: Error | null): void => {
      if (isOver) return;
      isOver = true;
      clearTimeout(timer);
      // Only a connection on which both sides have finished can be used again.
      if (response?.complete !== true || !request.writableFinished) request.destroy();
      if (response === null) reject(error ?? new Error('the connection was closed without an answer'));
      else resolve({ status: response.statusCode!, headers: response.headers, body: Buffer.concat(chunks) });
    };
    let timer = setTimeout(() => end(new Error(`no answer within ${exactDuration(timeoutMs)}`)), timeoutMs);
    request.on('response', (incoming) => {
      if (isOver) return;
      response = incoming;
      clearTimeout(timer);
      timer = setTimeout(() => end(null), Math.min(timeoutMs, ANSWER_BODY_MS));
      incoming.on('data', (chunk: Buffer) => {
        size += chunk.length;
        chunks.push(chunk);
        if (size > ANSWER_SIZE_MAX) end(null);
      });
      incoming.on('error', end);
      incoming.on('end', () => end(null));
    });
    request.on('error', end);
    request.on('close', () => {
      if (response === null) end(null);
    });
    request.end(body);
  });
}

/** Asks the name servers itself. Node's own lookup runs on the thread pool, which the disk's syncs need. */
export const lookupOffThePool: LookupFunction = (host, options, done) => {
  const answer = (found: readonly string[]): void => {
    const addresses = found.map((address) => ({ address, family: isIP(address) }));
    const [first] = addresses;
    if (first === undefined) done(new Error(`the name ${host} is not known`), '');
    else if (options.all) done(null, addresses);
    else done(null, first.address, first.family);
  };
  resolveHost(host).then(answer, () => answer([]));
};

/** `Retry-After` is seconds or a date. 0 = none. */
export function retryAfterMs({ 'retry-after': text = '', date = '' }: IncomingHttpHeaders): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Math.min(Number.MAX_SAFE_INTEGER, Math.ceil(Number(text) * 1000));
  // The other side's own time, since an edge box may have a wrong clock.
  const ms = Date.parse(text) - (Date.parse(date) || Date.now());
  return Number.isNaN(ms) ? 0 : Math.max(0, ms);
}

const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/^(SELF_SIGNED|DEPTH_ZERO|UNABLE_TO_)/, "if it has its own authority, set the forward's tlsCa or tlsDir"],
  [/^ERR_TLS_CERT_ALTNAME/, "use a name that the certificate covers, or set the forward's tlsServername"],
  [/CERTIFICATE_REQUIRED/, "set the forward's tlsCert and tlsKey"],
];

/** Why there was no answer, in a few words. */
export function explain(error: NodeJS.ErrnoException): string {
  // Node tries each address of a name, and has no message for all of them together.
  if (error instanceof AggregateError) return error.errors.map(explain).join(', ');
  const { code = '', message } = error;
  if (code.startsWith('HPE_')) return `the answer is not HTTP (${message})`;
  if (/wrong version number|packet length too long/.test(message)) return 'the target does not speak TLS';
  if (code === 'ECONNRESET' || code === 'EPIPE')
    return `the connection was closed without an answer (${code})`;
  const advice = ADVICE.find(([pattern]) => pattern.test(code))?.[1];
  const said = code.startsWith('ERR_SSL_') ? `TLS failed (${code})` : message;
  return advice === undefined ? said : `${said}; ${advice}`;
}

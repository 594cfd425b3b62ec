// Gets a page of a server's HTTP side as JSON: /status or /cluster.
import { request as httpRequest } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import type { RequestOptions } from 'node:https';
import { isIP } from 'node:net';
import { parseAddress } from '../client/connection/address.ts';
import { CliError } from './command.ts';
import type { ServerOptions } from './connection.ts';
import { noneReachable, unreachable, UnreachableError } from './unreachable.ts';

const TIMEOUT_MS = 5000;
const ANSWER_SIZE_MAX = 64 * 1024 * 1024;

type Asked = RequestOptions & { readonly body: string; readonly timeoutMs?: number | undefined };

interface Answer {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly body: string;
}

type Sign<Page> = keyof Page | ((answer: Page) => boolean);

/** A sidelog server has refused to give a page. */
class PageError extends CliError {
  readonly status: number;

  constructor(address: string, status: number, line: string) {
    super(`${address} answered ${status}: ${line}`);
    this.status = status;
  }
}

export function hasStatus(error: unknown, ...statuses: number[]): boolean {
  return error instanceof PageError && statuses.includes(error.status);
}

/** Of the first server that can be reached. `list` is a field of every answer that is a list, or a test of the answer. Rejects with CliError. */
export async function fetchPage<Page extends object>(
  { address, tls, token, timeoutMs }: ServerOptions & { readonly timeoutMs?: number },
  path: string, list: Sign<Page>, method = 'GET', body = '',
): Promise<Page> {
  // Encoded, because Node throws for what no header can hold. No real token changes by it.
  const headers = { host: 'localhost', ...(typeof token === 'string' && { authorization: `Bearer ${encodeURI(token)}` }) };
  const failures: UnreachableError[] = [];
  for (const one of address) {
    try {
      return await pageOf(one, tls, { path, method, headers, body, timeoutMs }, list);
    } catch (error) {
      if (!(error instanceof UnreachableError)) throw error;
      failures.push(error);
    }
  }
  throw noneReachable(failures);
}

/** The time that the first server to answer would stamp on a record now; null if none tells. */
export async function fetchServerTime({ address, tls }: ServerOptions): Promise<number | null> {
  const asked = { path: '/livez', headers: { host: 'localhost' }, body: '' };
  for (const one of address) {
    const answer = await get(one, tls, asked).catch(() => null);
    const timeMs = Number(answer?.headers['sidelog-time']);
    if (Number.isSafeInteger(timeMs)) return timeMs;
  }
  return null;
}

async function pageOf<Page extends object>(address: string, tls: ServerOptions['tls'], what: Asked, list: Sign<Page>): Promise<Page> {
  const { status, body } = await get(address, tls, what);
  // A sidelog server refuses with one line. Any longer answer comes from another program.
  const isSuccess = status === 200 || status === 201;
  const refusal = isSuccess ? '' : lineOf(body);
  // One that is not ready says at length what it waits for.
  const line = status === 503 ? /^.{1,4100}\n$/ : /^.{1,500}\n$/;
  if (line.test(refusal)) throw new PageError(address, status, refusal.trim() + credentialsAdvice(status, tls, what));
  const answer = isSuccess ? parsed(body, list) : null;
  if (answer === null) throw new UnreachableError(`${address}: it is no sidelog server`);
  return answer;
}

/** Returns a suffix for the error of a request that was refused and had no credentials. */
function credentialsAdvice(status: number, tls: ServerOptions['tls'], { headers = {} }: Asked): string {
  const hasCredentials = 'authorization' in headers || (typeof tls === 'object' && tls.cert !== undefined);
  if (hasCredentials || (status !== 401 && status !== 403)) return '';
  return '; to authenticate, set SIDELOG_TOKEN or pass --tls-dir';
}

/** Below /v1/ a refusal is JSON, with the line as its message. */
function lineOf(body: string): string {
  const error = parsed<{ code: unknown; message: unknown }>(body, ({ code }) => typeof code === 'string');
  return error === null ? body : `${error.message}\n`;
}

function parsed<Page extends object>(body: string, list: Sign<Page>): Page | null {
  try {
    const answer = JSON.parse(body) as Page | null;
    return answer !== null && (typeof list === 'function' ? list(answer) : Array.isArray(answer[list])) ? answer : null;
  } catch {
    return null;
  }
}

function requestOptions(address: string, tls: ServerOptions['tls']): RequestOptions {
  const target = parseAddress(address);
  const host = target.kind === 'tcp' ? target.host : 'localhost';
  const where = target.kind === 'tcp' ? { host, port: target.port } : { socketPath: target.path };
  const settings = tls === undefined || tls === true ? {} : tls;
  // Always set, or node:https would verify the certificate against the Host header. An IP address is
  // verified too (as `host`), but must not be sent as a server name.
  const servername = settings.servername ?? (isIP(host) === 0 ? host : '');
  // As in the client library, an intermediate is trusted without its root.
  const partial = { allowPartialTrustChain: settings.ca !== undefined };
  return { agent: false, ...where, ...settings, ...partial, servername };
}

function get(address: string, tls: ServerOptions['tls'], what: Asked): Promise<Answer> {
  const { timeoutMs = TIMEOUT_MS, ...asked } = what;
  const options = { ...requestOptions(address, tls), ...asked };
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => request.destroy(new Error(`no answer within ${timeoutMs / 1000} s`)), timeoutMs);
    const fail = (error: Error): void => reject(unreachable(address, tls !== undefined, error));
    const take = (response: IncomingMessage): void => {
      let body = '';
      response.setEncoding('utf8');
      response.on('data', (chunk: string) => {
        body += chunk;
        if (body.length > ANSWER_SIZE_MAX) request.destroy(new Error('the answer is too large'));
      });
      const { statusCode: status = 0, headers } = response;
      response.on('end', () => resolve({ status, headers, body }));
      response.on('error', fail);
    };
    const request = tls === undefined ? httpRequest(options, take) : httpsRequest(options, take);
    request.on('error', fail);
    request.on('close', () => clearTimeout(timer));
    request.end(what.body);
  });
}

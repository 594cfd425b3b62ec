// Requests as tests of the HTTP API send them: through fetch, or byte by byte.
import { connect } from 'node:net';
import type { Socket } from 'node:net';
import { until } from '../support/sidecar.ts';

export type Headers = Record<string, string>;

/** Sends one request. A body that is neither text nor bytes goes as JSON. */
export async function send(url: string, method = 'GET', body?: unknown, headers: Headers = {}) {
  const isRaw = body === undefined || typeof body === 'string' || body instanceof Uint8Array;
  const response = await fetch(url, {
    method,
    headers: isRaw ? headers : { 'content-type': 'application/json', ...headers },
    body: isRaw ? ((body ?? null) as string | null) : JSON.stringify(body),
  });
  const text = await response.text();
  const isJson = text !== '' && response.headers.get('content-type') === 'application/json';
  return { status: response.status, headers: response.headers, text, json: isJson ? JSON.parse(text) : null };
}

/** A connection of its own, and all that has come over it. */
export class Raw {
  readonly socket: Socket;
  received = '';

  constructor(port: number, bytes: string | Buffer) {
    this.socket = connect(port, '127.0.0.1');
    this.socket.on('error', () => undefined);
    this.socket.on('data', (chunk: Buffer) => {
      this.received += chunk.toString();
    });
    this.socket.write(bytes);
  }

  /** Resolves with all that has come, once it matches. */
  async sees(pattern: RegExp, timeoutMs = 20_000): Promise<string> {
    await until(() => pattern.test(this.received), timeoutMs);
    return this.received;
  }

  /** The same, and then hangs up. */
  last(pattern: RegExp): Promise<string> {
    return this.sees(pattern).finally(() => this.socket.destroy());
  }
}

export function head(method: string, path: string, ...headers: string[]): string {
  return [`${method} ${path} HTTP/1.1`, 'Host: localhost', ...headers, '', ''].join('\r\n');
}

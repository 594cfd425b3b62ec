// The dashboard's HTTP requests. The token is kept only in the page's memory, and is never persisted.
import { byId, inputOf } from './dom.ts';

const TIMEOUT_MS = 30_000;

let token = '';

/**
 * Reads the token field. Called only when the form is submitted, so that a partly typed token is never sent.
 */
export function takeToken(): void {
  token = inputOf('token').value;
}

/** Shows the token form after a denial, but never if the token would cross a network in plaintext. */
export function askForToken(isDenied: boolean): void {
  byId('entry').hidden = !(isDenied && isSecureContext);
}

export function credentials(): Record<string, string> {
  return token ? { Authorization: `Bearer ${token}` } : {};
}

/** Why a request failed. */
export class Failure {
  readonly message: string;
  /** The HTTP status, or 0 if the server did not respond. */
  readonly status: number;
  /** The name of the protocol's error code, or ''. */
  readonly code: string;

  constructor(message: string, status: number, code = '') {
    this.code = code;
    this.message = message;
    this.status = status;
  }

  /** Whether the request might succeed with another token. */
  get needsToken(): boolean {
    return this.status === 401 || this.status === 403;
  }
}

/** Calls the JSON API with the viewer's permissions. `path` is relative to /v1/. */
export async function request<Result extends object>(
  path: string,
  method = 'GET',
  json?: object,
  parse: (text: string) => Result = JSON.parse,
): Promise<Result | Failure> {
  try {
    const headers = { ...credentials(), ...(json && { 'Content-Type': 'application/json' }) };
    const body = json ? JSON.stringify(json) : null;
    const response = await fetch(`v1/${path}`, {
      method,
      headers,
      body,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    if (response.ok) return parse((await response.text()) || '{}');
    const { message, code } = await response.json().catch(() => ({}));
    return new Failure(
      String(message ?? `The request failed with status ${response.status}.`),
      response.status,
      code,
    );
  } catch {
    return new Failure('The server did not respond.', 0);
  }
}

export const logPath = (log: string): string => `logs/${encodeURIComponent(log)}`;

/** Fetches /v1/logs/LOG followed by `rest`. On failure, resolves with the error message. */
export async function fetchOfLog<Result extends object>(log: string, rest = ''): Promise<Result | string> {
  const result = await request<Result>(logPath(log) + rest);
  return result instanceof Failure ? result.message : result;
}

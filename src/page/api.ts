// Requests of the page. The token stays in its memory, and is stored nowhere.
import { byId, inputOf } from './dom.ts';

const TIMEOUT_MS = 30_000;

let token = '';

/** Only when its form is submitted, so that half of one is never sent. */
export function takeToken(): void {
  token = inputOf('token').value;
}

/** Never where it would cross a network in plaintext. */
export function askForToken(isRefused: boolean): void {
  byId('entry').hidden = !(isRefused && isSecureContext);
}

export function credentials(): Record<string, string> {
  return token ? { Authorization: `Bearer ${token}` } : {};
}

/** Why a request has no answer. */
export class Failure {
  readonly message: string;
  /** Of HTTP; 0 = the server did not answer. */
  readonly status: number;

  constructor(message: string, status: number) {
    this.message = message;
    this.status = status;
  }

  /** Another token might be allowed to do it. */
  get needsToken(): boolean {
    return this.status === 401 || this.status === 403;
  }
}

/** To the JSON API, with the viewer's permissions. `path` follows /v1/. */
export async function request<Answer extends object>(
  path: string,
  method = 'GET',
  json?: object,
): Promise<Answer | Failure> {
  try {
    const headers = { ...credentials(), ...(json && { 'Content-Type': 'application/json' }) };
    const body = json ? JSON.stringify(json) : null;
    const response = await fetch(`v1/${path}`, {
      method,
      headers,
      body,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const answer = response.status === 204 ? {} : await response.json();
    return response.ok ? answer : new Failure(String(answer.message), response.status);
  } catch {
    return new Failure('The server did not answer.', 0);
  }
}

/** From /v1/logs/LOG; `rest` follows the name. A string says why there is no answer. */
export async function fetchOfLog<Answer extends object>(log: string, rest = ''): Promise<Answer | string> {
  const answer = await request<Answer>(`logs/${encodeURIComponent(log)}${rest}`);
  return answer instanceof Failure ? answer.message : answer;
}

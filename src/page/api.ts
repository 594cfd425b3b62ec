// Requests of the page. The token stays in its field, and is stored nowhere.
import { inputOf } from './dom.ts';

const TIMEOUT_MS = 30_000;

export function credentials(): Record<string, string> {
  const token = inputOf('token').value;
  return token ? { Authorization: `Bearer ${token}` } : {};
}

/** From /v1/logs/LOG; `rest` follows the name. A string says why there is no answer. */
export async function fetchOfLog<Answer extends object>(log: string, rest = ''): Promise<Answer | string> {
  try {
    const options = { headers: credentials(), signal: AbortSignal.timeout(TIMEOUT_MS) };
    const response = await fetch(`v1/logs/${encodeURIComponent(log)}${rest}`, options);
    const body = await response.json();
    return response.ok ? body : String(body.message);
  } catch {
    return 'The server did not answer.';
  }
}

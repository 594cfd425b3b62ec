// The positions of the open log, from the JSON API. The status lists only this node's logs, and only the positions
// that are furthest behind.
import { credentials, Failure, logPath, request } from './api.ts';

const REFRESH_MS = 2000;
/** A topic with more partitions is not read, because each takes a request. */
const LOGS_MAX = 32;

export interface StoredPosition {
  readonly log: string;
  readonly position: string;
  readonly offset: number;
  readonly lag: number;
  readonly soft?: true | undefined;
}

type Response = {
  readonly positions: readonly (Omit<StoredPosition, 'log' | 'position'> & { name: string })[];
};

let latest: { id: string; dueMs: number; positions: readonly StoredPosition[] | null } | null = null;

/** Returns the positions that were last read, or null if they are unknown. `onRead` runs after each refresh. */
export function positionsOf(logs: readonly string[], onRead: () => void): readonly StoredPosition[] | null {
  if (logs.length > LOGS_MAX) return null;
  const id = JSON.stringify([logs, credentials()]);
  if (latest?.id !== id) latest = { id, dueMs: 0, positions: null };
  const current = latest;
  if (performance.now() >= current.dueMs) {
    current.dueMs = Infinity;
    void read(logs).then((result) => {
      // A denied request is not repeated, because each denial is audited.
      if (!(result instanceof Failure && result.needsToken)) current.dueMs = performance.now() + REFRESH_MS;
      current.positions = result instanceof Failure ? null : result;
      if (current === latest) onRead();
    });
  }
  return current.positions;
}

async function read(logs: readonly string[]): Promise<StoredPosition[] | Failure> {
  const found: StoredPosition[] = [];
  for (const log of logs) {
    const response = await request<Response>(`${logPath(log)}/positions`);
    if (response instanceof Failure) return response;
    for (const { name, offset, lag, soft } of response.positions)
      found.push({ log, position: name, offset, lag, soft });
  }
  return found;
}

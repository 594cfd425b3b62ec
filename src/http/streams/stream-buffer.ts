// A log as a buffer, over HTTP: `GET ?buffer` shows its rules and how full it is, PATCH changes the rules.
import type { LogState, SettingsChange } from '../../wire/session/logs.ts';
import { BUDGET_BYTES_MIN } from '../../wire/streams/stream.ts';
import type { BufferRules } from '../../wire/streams/stream.ts';
import { HttpError, quoted } from '../http-error.ts';

export interface BufferPage extends BufferRules {
  readonly log: string;
  /** Of the segments of the replica that answers. */
  readonly bytes: number;
}

const EXPECTED = `expected ?budgetBytes=N (0 for none, else at least ${BUDGET_BYTES_MIN}), dropRead=true|false, or both`;

export function describeBuffer({ log, bytes, rules }: LogState): BufferPage {
  return { log, bytes, ...rules };
}

/** What the query does not name stays as it is. Throws HttpError 400. */
export function bufferChangeOf(query: URLSearchParams): SettingsChange {
  const change: { budgetBytes?: number; dropRead?: boolean } = {};
  if (query.size === 0) throw new HttpError(400, `nothing to change; ${EXPECTED}`);
  for (const [name, value] of query) {
    const isBudget = /^\d{1,15}$/.test(value) && (value === '0' || Number(value) >= BUDGET_BYTES_MIN);
    if (name === 'budgetBytes' && isBudget) change.budgetBytes = Number(value);
    else if (name === 'dropRead' && (value === 'true' || value === 'false')) change.dropRead = value === 'true';
    else throw new HttpError(400, `${quoted(`${name}=${value}`)} is not accepted; ${EXPECTED}`);
  }
  return change;
}

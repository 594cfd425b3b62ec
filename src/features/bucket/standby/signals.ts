// Probes and releases, the two objects by which a standby and an owner decide who tries to take over. Each names
// one pack, and any later pack voids it. Neither affects safety, which rests on the fence alone.
import { parseJson } from '../../../wire/json-shapes.ts';

/** The contents of a probe or a release. Only their existence matters. */
export const SIGNAL_BYTES = Buffer.from('{}\n');

/** The longest pause. It ends before waiting appends make the owner report the bucket as unreachable. */
export const PAUSE_MS_MAX = 9_000;

/** Returns the duration that a pause request asks for, or 0 if the request is invalid. */
export function decodePauseMs(bytes: Buffer): number {
  const ms = (parseJson(bytes) as { ms?: unknown } | undefined)?.ms;
  return typeof ms === 'number' && ms > 0 ? Math.min(ms, PAUSE_MS_MAX) : 0;
}

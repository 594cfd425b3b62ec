// Probes and releases, the two objects by which a standby and an owner decide who tries to take over. Each names
// one pack, and any later pack voids it. Neither affects safety, which rests on the fence alone.
import { parseJson } from '../../../wire/json-shapes.ts';

export const RELEASE_BYTES = Buffer.from('{}\n');

export interface Probe {
  /** The standby has recently rejected a client. */
  readonly hasClients: boolean;
}

export function encodeProbe(probe: Probe): Buffer {
  return Buffer.from(`${JSON.stringify(probe)}\n`);
}

/** The longest pause. It ends before waiting appends make the owner report the bucket as unreachable. */
export const PAUSE_MS_MAX = 9_000;

/** Returns the duration that a pause request asks for, or 0 if the request is invalid. */
export function decodePauseMs(bytes: Buffer): number {
  const ms = (parseJson(bytes) as { ms?: unknown } | undefined)?.ms;
  return typeof ms === 'number' && ms > 0 ? Math.min(ms, PAUSE_MS_MAX) : 0;
}

export function decodeProbe(bytes: Buffer): Probe {
  return { hasClients: (parseJson(bytes) as Partial<Probe> | undefined)?.hasClients === true };
}

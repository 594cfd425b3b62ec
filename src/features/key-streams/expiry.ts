// When a stream under a key expires, and when a read must renew its TTL.
//
// Invariant: a stream does not expire within its TTL of a read. Reads during the first eighth of the TTL store
// nothing, so the stream lives for one eighth longer.
import { NONE } from '../../wire/limits.ts';
import type { StreamProperties } from '../../wire/streams/stream.ts';
import type { StreamState } from './state.ts';

const RENEWALS_PER_TTL = 8;
/** Limits the rate of reads by a waiting reader whose node's clock is ahead of the leader's. */
const RECHECK_MS_MIN = 100;

export type Expiry = Pick<StreamProperties, 'ttlSeconds' | 'expiresAtMs'>;

/** The part of `TrustedClock` that decides expiry. */
interface ExpiryClock {
  nowMs(): number;
  ageMs(stampMs: number): number;
  steppedSinceMs(stampMs: number): number;
}

export function isExpired(stream: StreamState, clock: ExpiryClock): boolean {
  return remainingMs(stream, clock) <= 0;
}

export function isRenewalDue(stream: StreamState, clock: ExpiryClock): boolean {
  return stream.properties.ttlSeconds !== NONE && clock.ageMs(stream.usedAtMs) >= renewalIntervalMs(stream);
}

/** Returns the time after which a waiting reader must read again, or NONE. */
export function recheckMs(stream: StreamState, clock: ExpiryClock, renews: boolean): number {
  const hasTtl = stream.properties.ttlSeconds !== NONE;
  const ms = renews && hasTtl ? 2 * renewalIntervalMs(stream) : remainingMs(stream, clock);
  return ms === Infinity ? NONE : Math.max(RECHECK_MS_MIN, Math.ceil(ms));
}

/** Returns the Unix time at which a stream with an expiry ends if it is not used after `usedAtMs`. */
export function expiryTimeMs({ ttlSeconds, expiresAtMs }: Expiry, usedAtMs: number): number {
  return expiresAtMs === NONE ? usedAtMs + ttlSeconds * 1000 * (1 + 1 / RENEWALS_PER_TTL) : expiresAtMs;
}

function remainingMs(stream: StreamState, clock: ExpiryClock): number {
  const { ttlSeconds, expiresAtMs } = stream.properties;
  if (expiresAtMs !== NONE) return expiresAtMs + clock.steppedSinceMs(stream.usedAtMs) - clock.nowMs();
  if (ttlSeconds === NONE) return Infinity;
  return ttlSeconds * 1000 + renewalIntervalMs(stream) - clock.ageMs(stream.usedAtMs);
}

function renewalIntervalMs({ properties }: StreamState): number {
  return (properties.ttlSeconds * 1000) / RENEWALS_PER_TTL;
}

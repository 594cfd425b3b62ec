// What the workers of the proof have noted, and the rules that it must obey.
//
// Each worker appends a JSON line to a file of its own before it acts, or after it has heard. Times are
// milliseconds of the host's monotonic clock, which all processes share. A fence names one claim of one
// record, and fences are in the order in which the log has committed the claims.
//
//   claimed   fence, offset, attempt, sentAt, at   the answer to a claim has come
//   extended  fence, sentAt                        an extension was answered with ok
//   worked    fence, at                            the job has had its effect
//   settling  fence, action, at                    a settlement is about to leave
//   settled   fence, outcome, at                   its answer has come
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The claims of all workers by fence, each with what became of it. */
export function readClaims(folder) {
  const claims = [];
  for (const file of readdirSync(folder)) {
    const own = new Map();
    // A kill may cut the last line.
    for (const line of readFileSync(join(folder, file), 'utf8').split('\n').slice(0, -1)) {
      const { event, ...facts } = JSON.parse(line);
      if (event === 'claimed') {
        claims.push({ ...facts, worker: file.split('.')[0], renewedAt: facts.sentAt });
        own.set(facts.fence, claims.at(-1));
      }
      const claim = own.get(facts.fence);
      if (event === 'extended') claim.renewedAt = facts.sentAt;
      if (event === 'worked') claim.workedAt = facts.at;
      if (event === 'settling') claim.action = facts.action;
      if (event === 'settling') claim.settlingAt ??= facts.at;
      if (event === 'settled') Object.assign(claim, { outcome: facts.outcome, settledAt: facts.at });
    }
  }
  return claims.sort((a, b) => a.fence - b.fence);
}

/**
 * The broken rules, as sentences. `jobs`: the key of each offset, and whether it kills its worker. `dead`: the
 * offsets of the dead letters. The lease must be shorter than what a lost connection cuts it to.
 */
export function violationsOf({ claims, jobs, dead, leaseMs }) {
  const found = [];
  const ofOffset = new Map();
  const ofKey = new Map();
  for (const claim of claims) {
    const { key } = jobs[claim.offset];
    const rules = [
      ...recordRules(ofOffset.get(claim.offset), claim),
      ...keyRules(ofKey.get(key), claim, leaseMs),
    ];
    found.push(...rules.map((rule) => `${rule}: ${JSON.stringify([ofKey.get(key), claim])}`));
    ofOffset.set(claim.offset, claim);
    ofKey.set(key, claim);
  }
  if (new Set(claims.map(({ fence }) => fence)).size < claims.length) found.push('two claims share a fence');
  return [...found, ...endRules(claims, jobs, dead)];
}

/** Between two claims on one record that follow each other. */
function* recordRules(before, claim) {
  if (before === undefined) return;
  // A worker that is late also hears "already settled" when a later claim has done the record.
  const wasSettled = before.outcome === 'already-settled' && before.settledAt < claim.sentAt;
  const wasAcked = before.outcome === 'ok' || wasSettled;
  if (before.action === 'done' && wasAcked) yield 'handed out after its done was acknowledged';
  const least = before.action === 'release' ? before.attempt : before.attempt + 1;
  if (claim.attempt < least) yield 'attempts went down';
}

/** Between two claims on one key, and so also on one record. */
function* keyRules(before, claim, leaseMs) {
  if (before === undefined) return;
  const validUntil = Math.min(before.settlingAt ?? Infinity, before.renewedAt + leaseMs);
  if (claim.at < validUntil) yield 'two valid claims';
  if (claim.offset < before.offset) yield 'claimed out of order';
}

function* endRules(claims, jobs, dead) {
  const firstEffectAt = new Map();
  const done = new Set();
  for (const { offset, workedAt, action } of claims) {
    if (workedAt < (firstEffectAt.get(offset) ?? Infinity)) firstEffectAt.set(offset, workedAt);
    // Only the latest claim on a record can settle it.
    if (action === 'done') done.add(offset);
    else done.delete(offset);
  }
  const lastOfKey = new Map();
  for (const [offset, { key, kills }] of jobs.entries()) {
    const letters = dead.filter((one) => one === offset).length;
    if (!done.has(offset) && letters === 0) yield `left without being done or dead: offset ${offset}`;
    else if (letters !== (kills ? 1 : 0)) yield `${letters} dead letters of offset ${offset}`;
    const at = firstEffectAt.get(offset);
    if (at < lastOfKey.get(key)) yield `worked out of order: offset ${offset}`;
    if (at !== undefined) lastOfKey.set(key, at);
  }
}

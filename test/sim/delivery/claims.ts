// The history of one group as its workers saw it, and the four things that must never happen:
//
//   done       a record is handed out after its "done", its cancel or its discard was acknowledged
//   one claim  two valid claims exist for one record or, by key, for one key
//   accounted  a record leaves without being done, dead, canceled or counted as lost
//   attempts   attempts go down, but once for each of the record's dead letters
//
// Answers arrive in any order, so claims are compared by their numbers, which rise in the order of the log.
import type { LogRecord } from '../../../src/client/types.ts';
import { splitDeadHeaders } from '../../../src/wire/dead-letter.ts';
import type { GroupChanges } from '../../../src/wire/groups/group-settings.ts';
import { Settle } from '../../../src/wire/groups/groups.ts';
import type { GroupDetails, JobInfo } from '../../../src/wire/groups/jobs.ts';
import { demand } from '../core/failure.ts';
import type { Feeder } from './feeder.ts';

export interface Claim {
  readonly worker: string;
  readonly token: Buffer;
  readonly number: number;
  readonly offset: number;
  readonly attempt: number;
  /** It has come back from the dead letters. */
  readonly isRetried: boolean;
  readonly askedMs: number;
  readonly receivedMs: number;
  /** Each extension gives it at least so long. */
  leaseMs: number;
  /** The lease certainly lasts until then: it is counted from when the request was sent. */
  validUntilMs: number;
  /** The settlement that was sent, whether it arrived or not. */
  sent: Settle | null;
  isAcked: boolean;
}

export class ClaimHistory {
  /** What an operator has asked for, whether it arrived or not. */
  readonly mayBeCanceled = new Set<number>();
  readonly mayBeDiscarded = new Set<number>();
  mayBePurgedBelow = 0;
  mayHaveTimeout = false;
  /** A further check of each new claim. */
  onReceived: (claim: Claim) => void = () => {};
  readonly #feeder: Feeder;
  readonly #byKey: boolean;
  #attemptsMax: number;
  /** When the cancel or discard of a record was acknowledged. */
  readonly #endedMs = new Map<number, number>();
  readonly #numbers = new Set<number>();
  readonly #ofOffset = new Map<number, Claim[]>();
  /** Claims that exclude each other: those of a record or, by key, of a key. */
  readonly #rivals = new Map<string, Claim[]>();

  constructor(feeder: Feeder, byKey: boolean, attemptsMax: number) {
    this.#feeder = feeder;
    this.#byKey = byKey;
    this.#attemptsMax = attemptsMax;
  }

  altered({ maxAttempts = 0, timeoutMs = 0 }: GroupChanges): void {
    this.#attemptsMax = Math.max(this.#attemptsMax, maxAttempts);
    this.mayHaveTimeout ||= timeoutMs > 0;
  }

  ended(offset: number, nowMs: number): void {
    if (!this.#endedMs.has(offset)) this.#endedMs.set(offset, nowMs);
  }

  /** Whether it may have left the group without any worker's doing. */
  mayBeTaken(offset: number): boolean {
    return (
      offset < Math.max(this.#feeder.trimmedBelow, this.mayBePurgedBelow) || this.mayBeCanceled.has(offset)
    );
  }

  /** Whether a worker has sent "done" for it. */
  mayBeDone(offset: number): boolean {
    return this.#ofOffset.get(offset)?.some(({ sent }) => sent === Settle.DONE) ?? false;
  }

  received(claim: Claim): void {
    const { number, offset, attempt } = claim;
    const hasEnded = claim.askedMs > (this.#endedMs.get(offset) ?? Infinity);
    demand(!hasEnded, 'done', () => `${describe(claim)} is of a record that was canceled or discarded`);
    demand(!this.#numbers.has(number), 'one claim', () => `two claims have the number ${number}`);
    demand(attempt <= this.#attemptsMax, 'attempts', () => `${describe(claim)} is beyond the last attempt`);
    this.#numbers.add(number);
    listIn(this.#ofOffset, offset).push(claim);
    this.#rivalsOf(offset).push(claim);
    this.judge(claim);
    this.onReceived(claim);
  }

  /** Call it whenever more is known about a claim. */
  judge(claim: Claim): void {
    for (const other of this.#rivalsOf(claim.offset)) {
      if (other.number < claim.number) this.#judgePair(other, claim);
      else if (other !== claim) this.#judgePair(claim, other);
    }
  }

  #judgePair(earlier: Claim, later: Claim): void {
    const both = () => `${describe(later)} follows ${describe(earlier)}`;
    const isOver = earlier.sent !== null || earlier.validUntilMs <= later.receivedMs;
    demand(isOver, 'one claim', () => `${both()}, which is valid`);
    demand(earlier.offset <= later.offset || later.isRetried, 'one claim', () => `${both()} of the same key`);
    if (earlier.offset !== later.offset) return;
    demand(!(earlier.isAcked && earlier.sent === Settle.DONE), 'done', () => `${both()}, which was done`);
    demand(later.isRetried || !goesDown(earlier, later), 'attempts', both);
  }

  /** Once the group has no backlog. `waiting` are the jobs that it lists as dead. */
  finish(info: GroupDetails, letters: readonly LogRecord[], waiting: readonly JobInfo[]): void {
    const feeder = this.#feeder;
    const deaths = this.#checkLetters(letters);
    const listed = new Set(waiting.map(({ offset }) => offset));
    let unaccounted = 0;
    let maybeDone = 0;
    for (let offset = 0; offset < feeder.acked; offset++) {
      const claims = (this.#ofOffset.get(offset) ?? []).sort((a, b) => a.number - b.number);
      const letterCount = deaths.get(offset) ?? 0;
      this.#checkLives(offset, claims, letterCount, listed.has(offset));
      if (listed.has(offset)) continue;
      if (claims.some(({ sent }) => sent === Settle.DONE)) {
        maybeDone++;
        continue;
      }
      const isExcused = this.mayBeTaken(offset) || (letterCount > 0 && this.mayBeDiscarded.has(offset));
      const what = `record ${offset} has left, and is neither done, dead, canceled nor trimmed`;
      demand(isExcused, 'accounted', () => what);
      if (letterCount === 0) unaccounted++;
    }
    const { done, dead, retried, lost, canceled, deadWaiting } = info;
    const counts = () => JSON.stringify({ done, dead, retried, lost, canceled, deadWaiting });
    const wanted = `${feeder.acked} records, ${letters.length} letters, ${unaccounted} unworked`;
    const addsUp = done + dead - retried + lost + canceled === feeder.acked;
    const fits = lost + canceled >= unaccounted && done <= maybeDone && dead <= letters.length;
    const isListed = deadWaiting === waiting.length && listed.size === waiting.length;
    demand(addsUp && fits && isListed, 'accounted', () => `the group counts ${counts()} of ${wanted}`);
  }

  /** A record begins anew at most once for each of its letters, and has one letter at most that still waits. */
  #checkLives(offset: number, claims: readonly Claim[], letterCount: number, isListed: boolean): void {
    const returns = claims.filter((claim, at) => {
      const earlier = claims[at - 1];
      return claim.isRetried && (earlier?.isRetried !== true || goesDown(earlier, claim));
    });
    const what = () => `record ${offset} has come back ${returns.length} times from ${letterCount} letters`;
    demand(returns.length + Number(isListed) <= letterCount, 'attempts', what);
    const done = claims.find(({ sent, isAcked }) => sent === Settle.DONE && isAcked);
    const isBoth = done !== undefined && (isListed || (letterCount > 0 && !done.isRetried));
    demand(!isBoth, 'done', () => `record ${offset} was done, and is a dead letter`);
  }

  /** Returns how many letters each record has. */
  #checkLetters(letters: readonly LogRecord[]): Map<number, number> {
    const deaths = new Map<number, number>();
    for (const [at, letter] of letters.entries()) {
      const { facts } = splitDeadHeaders(letter.headers);
      const offset = Number(facts.offset);
      demand(facts.number === `${at}`, 'dead letters', () => `letter ${at} has the number ${facts.number}`);
      deaths.set(offset, (deaths.get(offset) ?? 0) + 1);
      if (facts.record === 'whole') this.#feeder.check(offset, letter, 'a dead letter');
      else demand(offset < this.#feeder.trimmedBelow, 'accounted', () => `letter ${offset} is a stub`);
    }
    return deaths;
  }

  #rivalsOf(offset: number): Claim[] {
    return listIn(this.#rivals, (this.#byKey && this.#feeder.keyOf(offset)) || `${offset}`);
  }
}

function goesDown(earlier: Claim, later: Claim): boolean {
  const isUncounted = earlier.sent === Settle.RELEASE || earlier.sent === Settle.SNOOZE;
  return later.attempt < earlier.attempt + (isUncounted ? 0 : 1);
}

function listIn<K>(lists: Map<K, Claim[]>, key: K): Claim[] {
  if (!lists.has(key)) lists.set(key, []);
  return lists.get(key)!;
}

export function describe({ number, offset, attempt, worker }: Claim): string {
  return `claim ${number} of ${worker} (record ${offset}, attempt ${attempt})`;
}

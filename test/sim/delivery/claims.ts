// The history of one group as its workers saw it, and the four things that must never happen:
//
//   done       a record is handed out after its "done" was acknowledged
//   one claim  two valid claims exist for one record or, by key, for one key
//   accounted  a record leaves without being done, dead or counted as lost
//   attempts   attempts go down
//
// Answers arrive in any order, so claims are compared by their numbers, which rise in the order of the log.
import type { LogRecord } from '../../../src/client/types.ts';
import { splitDeadHeaders } from '../../../src/wire/dead-letter.ts';
import { type GroupInfo, Settle } from '../../../src/wire/groups.ts';
import { demand } from '../core/failure.ts';
import type { Feeder } from './feeder.ts';

export interface Claim {
  readonly worker: string;
  readonly token: Buffer;
  readonly number: number;
  readonly offset: number;
  readonly attempt: number;
  readonly receivedMs: number;
  /** The lease certainly lasts until then: it is counted from when the request was sent. */
  validUntilMs: number;
  /** The settlement that was sent, whether it arrived or not. */
  sent: Settle | null;
  isAcked: boolean;
}

export class ClaimHistory {
  readonly #feeder: Feeder;
  readonly #byKey: boolean;
  readonly #attemptsMax: number;
  readonly #numbers = new Set<number>();
  readonly #ofOffset = new Map<number, Claim[]>();
  /** Claims that exclude each other: those of a record or, by key, of a key. */
  readonly #rivals = new Map<string, Claim[]>();

  constructor(feeder: Feeder, byKey: boolean, attemptsMax: number) {
    this.#feeder = feeder;
    this.#byKey = byKey;
    this.#attemptsMax = attemptsMax;
  }

  received(claim: Claim): void {
    const { number, offset, attempt } = claim;
    demand(!this.#numbers.has(number), 'one claim', () => `two claims have the number ${number}`);
    demand(attempt <= this.#attemptsMax, 'attempts', () => `${describe(claim)} is beyond the last attempt`);
    this.#numbers.add(number);
    listIn(this.#ofOffset, offset).push(claim);
    this.#rivalsOf(offset).push(claim);
    this.judge(claim);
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
    const isVoid = earlier.sent !== null || earlier.offset < this.#feeder.trimmedBelow;
    demand(
      isVoid || earlier.validUntilMs <= later.receivedMs,
      'one claim',
      () => `${both()}, which is valid`,
    );
    demand(earlier.offset <= later.offset, 'one claim', () => `${both()} of the same key`);
    if (earlier.offset !== later.offset) return;
    demand(!(earlier.isAcked && earlier.sent === Settle.DONE), 'done', () => `${both()}, which was done`);
    const counted = earlier.sent === Settle.RELEASE ? 0 : 1;
    demand(later.attempt >= earlier.attempt + counted, 'attempts', both);
  }

  /** Once the group has no backlog. */
  finish(info: GroupInfo, letters: readonly LogRecord[]): void {
    const feeder = this.#feeder;
    const dead = this.#checkLetters(letters);
    let unaccounted = 0;
    let maybeDone = 0;
    for (let offset = 0; offset < feeder.acked; offset++) {
      const done = (this.#ofOffset.get(offset) ?? []).filter(({ sent }) => sent === Settle.DONE);
      const isDone = done.some(({ isAcked }) => isAcked);
      demand(!(isDone && dead.has(offset)), 'done', () => `record ${offset} was done, and is a dead letter`);
      if (dead.has(offset)) continue;
      if (done.length > 0) maybeDone++;
      else unaccounted++;
      const isExcused = done.length > 0 || offset < feeder.trimmedBelow;
      demand(
        isExcused,
        'accounted',
        () => `record ${offset} has left, and is neither done, dead nor trimmed`,
      );
    }
    const counts = () => `done ${info.done}, dead ${info.dead}, lost ${info.lost}`;
    const wanted = `${feeder.acked} records, ${dead.size} letters, ${unaccounted} unworked`;
    const addsUp = info.done + info.dead + info.lost === feeder.acked;
    const fits = info.lost >= unaccounted && info.done <= maybeDone && info.dead <= dead.size;
    demand(addsUp && fits, 'accounted', () => `the group counts ${counts()} of ${wanted}`);
  }

  #checkLetters(letters: readonly LogRecord[]): Set<number> {
    const dead = new Set<number>();
    for (const letter of letters) {
      const { facts } = splitDeadHeaders(letter.headers);
      const offset = Number(facts.offset);
      demand(!dead.has(offset), 'dead letters', () => `record ${offset} has two dead letters`);
      dead.add(offset);
      if (facts.record === 'whole') this.#feeder.check(offset, letter, 'a dead letter');
      else demand(offset < this.#feeder.trimmedBelow, 'accounted', () => `letter ${offset} is a stub`);
    }
    return dead;
  }

  #rivalsOf(offset: number): Claim[] {
    return listIn(this.#rivals, (this.#byKey && this.#feeder.keyOf(offset)) || `${offset}`);
  }
}

function listIn<K>(lists: Map<K, Claim[]>, key: K): Claim[] {
  if (!lists.has(key)) lists.set(key, []);
  return lists.get(key)!;
}

export function describe({ number, offset, attempt, worker }: Claim): string {
  return `claim ${number} of ${worker} (record ${offset}, attempt ${attempt})`;
}

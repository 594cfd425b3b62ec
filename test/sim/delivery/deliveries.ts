// What the forwards of an edge say, held against what their upstreams have. These things must never happen:
//
//   position  a position passes a record that is not upstream, dead or reported lost
//   once      a record is twice in an upstream sidelog
//   secret    a secret shows in a log, status or error
//   lag       lag is 0 while something is unsent
//   key       a record that is sent again has another idempotency key
//   redrive   a dead letter is not upstream after retry-dead and a wait, or a partly accepted one was sent again
import type { LogRecord } from '../../../src/client/types.ts';
import type { ForwardStatus } from '../../../src/wire/forwards/described-forwards.ts';
import { PARTLY_ACCEPTED } from '../../../src/features/forwards/dead-letters/letter-format.ts';
import { splitDeadHeaders } from '../../../src/wire/dead-letter.ts';
import { demand } from '../core/failure.ts';
import { type Endpoint, SECRET } from './endpoint.ts';
import type { Feeder } from './feeder.ts';
import type { HubWatcher } from './hub-upstream.ts';

export class Deliveries implements HubWatcher {
  /** The hub refuses every record whose offset is a multiple of it. */
  hubRefusesEvery = Infinity;
  /** The hub has vouched for everything below, or refused it. */
  #hubCursor = 0;
  readonly #refusedByHub = new Set<number>();
  readonly #feeder: Feeder;
  readonly #endpoint: Endpoint;
  /** The endpoint has answered for everything below, or it may be trimmed. */
  #endpointCursor = 0;

  constructor(feeder: Feeder, endpoint: Endpoint) {
    this.#feeder = feeder;
    this.#endpoint = endpoint;
  }

  hubHas(cursor: number): void {
    this.#hubCursor = Math.max(this.#hubCursor, cursor);
  }

  hubRefuses(from: number, to: number): boolean {
    const isRefused = Math.floor((to - 1) / this.hubRefusesEvery) * this.hubRefusesEvery >= Math.max(1, from);
    if (isRefused && to - from === 1) this.#refusedByHub.add(from);
    return isRefused;
  }

  checkText(text: string): void {
    demand(!text.includes(SECRET), 'secret', () => `the secret shows in: ${text}`);
  }

  /** `acked` records were in the log when the status was asked for; 0 for one that may be out of date. */
  checkStatus(status: ForwardStatus, acked: number): void {
    const { name, position, behind, state } = status;
    this.checkText(JSON.stringify(status));
    const reached = this.reached(name);
    demand(
      position <= reached,
      'position',
      () => `${name} is at ${position}, and ${reached} is not upstream`,
    );
    if (state === 'unknown' || state === 'starting') return;
    demand(behind >= acked - reached, 'lag', () => `${name} is ${behind} behind, at ${reached} of ${acked}`);
  }

  /** The first record that is neither upstream, refused nor trimmed. */
  reached(forward: string): number {
    const { trimmedBelow } = this.#feeder;
    if (forward === 'hub') {
      let offset = Math.max(this.#hubCursor, trimmedBelow);
      while (this.#refusedByHub.has(offset)) offset++;
      return offset;
    }
    const { stored, refused } = this.#endpoint;
    let offset = Math.max(this.#endpointCursor, trimmedBelow);
    while (stored.has(offset) || refused.has(offset)) offset++;
    this.#endpointCursor = offset;
    return offset;
  }

  finishHub(status: ForwardStatus, records: readonly LogRecord[], letters: readonly LogRecord[]): void {
    const offsets = records.map(({ value }) => Number.parseInt(`${value}`, 10));
    const seen = new Set<number>();
    let before = -1;
    for (const [at, offset] of offsets.entries()) {
      const isLetter = this.#refusedByHub.has(offset);
      const isInPlace = isLetter ? !seen.has(offset) : offset > before;
      demand(isInPlace, 'once', () => `at the hub, record ${offset} follows record ${before}`);
      seen.add(offset);
      if (!isLetter) before = offset;
      this.#feeder.check(offset, records[at]!, 'the hub');
      demand(records[at]!.headers.length === 0, 'content', () => `record ${offset} has got a header`);
    }
    this.#account(status, seen, letters);
    checkRedrive(status, seen, letters, () => false);
  }

  /** `storedAtWait`: what the endpoint had when the wait after the last retry-dead ended. */
  finishEndpoint(
    status: ForwardStatus,
    letters: readonly LogRecord[],
    keepsOrder: boolean,
    storedAtWait: ReadonlySet<number>,
  ): void {
    const { stored, resent } = this.#endpoint;
    const offsets = [...stored].filter((offset) => !resent.has(offset));
    const late = offsets.find((offset, at) => offset < (offsets[at - 1] ?? -1));
    // The request of a deposed leader may arrive after the next leader has passed a trimmed range.
    const isExcused = late === undefined || !keepsOrder || late < this.#feeder.trimmedBelow;
    demand(isExcused, 'order', () => `the endpoint got record ${late} after a later one`);
    this.#account(status, stored, letters);
    checkRedrive(status, storedAtWait, letters, this.#endpoint.isInvalid);
    for (const { offset, reason, replaces } of letters.map(factsOf)) {
      const wasLeft = reason !== PARTLY_ACCEPTED || replaces !== undefined || !resent.has(Number(offset));
      demand(wasLeft, 'redrive', () => `record ${offset} was partly accepted, and sent again unasked`);
    }
  }

  #account(status: ForwardStatus, upstream: ReadonlySet<number>, letters: readonly LogRecord[]): void {
    const feeder = this.#feeder;
    const { name, sent, dead, lost } = status;
    const told = this.#toldOffsets(letters);
    let missing = 0;
    for (let offset = 0; offset < feeder.acked; offset++) {
      if (upstream.has(offset)) continue;
      missing++;
      demand(told.has(offset), 'position', () => `${name} has passed record ${offset} in silence`);
    }
    const counts = () => `${name} counts sent ${sent}, dead ${dead}, lost ${lost} of ${feeder.acked}`;
    demand(sent + dead + lost === feeder.acked && dead + lost >= missing, 'position', counts);
  }

  /** The offsets that dead letters tell of, alone or as a lost range. */
  #toldOffsets(letters: readonly LogRecord[]): Set<number> {
    const told = new Set<number>();
    for (const letter of letters) {
      const facts = factsOf(letter);
      const first = Number(facts.offset);
      const end = first + Number(facts.count ?? 1);
      this.checkText(JSON.stringify(facts));
      if (facts.record === 'whole') {
        this.#feeder.check(first, letter, 'a dead letter');
        const wasRefused = this.#endpoint.refused.has(first) || this.#refusedByHub.has(first);
        demand(wasRefused, 'position', () => `nobody has refused record ${first}`);
      } else {
        demand(
          end <= this.#feeder.trimmedBelow,
          'position',
          () => `${first} to ${end - 1} were deleted unsent`,
        );
      }
      if (facts.replaces !== undefined) continue;
      for (let offset = first; offset < end; offset++) {
        demand(!told.has(offset), 'dead letters', () => `two dead letters tell of record ${offset}`);
        told.add(offset);
      }
    }
    return told;
  }
}

function factsOf({ headers }: LogRecord): Record<string, string> {
  return splitDeadHeaders(headers).facts;
}

/** After a last retry-dead, only letters that the upstream will never take are left. */
function checkRedrive(
  { name, deadWaiting }: ForwardStatus,
  upstream: ReadonlySet<number>,
  letters: readonly LogRecord[],
  isInvalid: (offset: number) => boolean,
): void {
  const newest = new Map<number, LogRecord>();
  for (const letter of letters.filter((each) => factsOf(each).record === 'whole')) {
    const { offset, replaces = '-1' } = factsOf(letter);
    const replaced = newest.get(Number(offset))?.offset ?? -1;
    demand(
      replaced === Number(replaces),
      'dead letters',
      () => `letter ${letter.offset} does not follow ${replaced}`,
    );
    newest.set(Number(offset), letter);
  }
  let left = 0;
  for (const [offset, letter] of newest) {
    if (isInvalid(offset) || factsOf(letter).reason === PARTLY_ACCEPTED) left++;
    else
      demand(
        upstream.has(offset),
        'redrive',
        () => `${name} has not sent the letter of record ${offset} again`,
      );
  }
  demand(deadWaiting === left, 'redrive', () => `${name} counts ${deadWaiting} waiting letters, of ${left}`);
}

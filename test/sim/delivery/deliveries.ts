// What the forwards of an edge say, held against what their upstreams have. Four things must never happen:
//
//   position  a position passes a record that is not upstream, dead or reported lost
//   once      a record is twice in an upstream sidelog
//   secret    a secret shows in a log, status or error
//   lag       lag is 0 while something is unsent
import type { LogRecord } from '../../../src/client/types.ts';
import type { ForwardStatus } from '../../../src/forward/control.ts';
import { splitDeadHeaders } from '../../../src/wire/dead-letter.ts';
import { demand } from '../core/failure.ts';
import { type Endpoint, SECRET } from './endpoint.ts';
import type { Feeder } from './feeder.ts';

export class Deliveries {
  /** The highest cursor that the hub has vouched for. */
  hubCursor = 0;
  readonly #feeder: Feeder;
  readonly #endpoint: Endpoint;
  /** The endpoint has answered for everything below, or it may be trimmed. */
  #endpointCursor = 0;

  constructor(feeder: Feeder, endpoint: Endpoint) {
    this.#feeder = feeder;
    this.#endpoint = endpoint;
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
    if (forward === 'hub') return Math.max(this.hubCursor, trimmedBelow);
    const { stored, refused } = this.#endpoint;
    let offset = Math.max(this.#endpointCursor, trimmedBelow);
    while (stored.has(offset) || refused.has(offset)) offset++;
    this.#endpointCursor = offset;
    return offset;
  }

  finishHub(status: ForwardStatus, records: readonly LogRecord[], letters: readonly LogRecord[]): void {
    const offsets = records.map(({ value }) => Number.parseInt(`${value}`, 10));
    for (const [at, offset] of offsets.entries()) {
      const before = offsets[at - 1] ?? -1;
      demand(offset > before, 'once', () => `at the hub, record ${offset} follows record ${before}`);
      this.#feeder.check(offset, records[at]!, 'the hub');
      demand(records[at]!.headers.length === 0, 'content', () => `record ${offset} has got a header`);
    }
    this.#account(status, new Set(offsets), letters);
  }

  finishEndpoint(status: ForwardStatus, letters: readonly LogRecord[], keepsOrder: boolean): void {
    const offsets = [...this.#endpoint.stored];
    const late = offsets.find((offset, at) => offset < (offsets[at - 1] ?? -1));
    // The request of a deposed leader may arrive after the next leader has passed a trimmed range.
    const isExcused = late === undefined || !keepsOrder || late < this.#feeder.trimmedBelow;
    demand(isExcused, 'order', () => `the endpoint got record ${late} after a later one`);
    this.#account(status, this.#endpoint.stored, letters);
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
      const { facts } = splitDeadHeaders(letter.headers);
      const first = Number(facts.offset);
      const end = first + Number(facts.count ?? 1);
      this.checkText(JSON.stringify(facts));
      if (facts.record === 'whole') {
        this.#feeder.check(first, letter, 'a dead letter');
        demand(this.#endpoint.refused.has(first), 'position', () => `nobody has refused record ${first}`);
      } else {
        demand(
          end <= this.#feeder.trimmedBelow,
          'position',
          () => `${first} to ${end - 1} were deleted unsent`,
        );
      }
      for (let offset = first; offset < end; offset++) {
        demand(!told.has(offset), 'dead letters', () => `two dead letters tell of record ${offset}`);
        told.add(offset);
      }
    }
    return told;
  }
}

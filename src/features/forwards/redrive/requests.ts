// Lists, queues and discards the dead letters of one forward, on the log's leader.
//
// Invariant: the dead letters are read first. The change is then validated against the current state and
// staged in the same event loop turn.
import type { RedriveState } from '../../../replica/modules/forwards/forward-redrive.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import type { Logs } from '../../../wire/session/logs.ts';
import type {
  ForwardDeadLetter,
  ForwardDeadLetterPage,
  LetterCounts,
} from '../../../wire/forwards/described-forwards.ts';
import type { LetterOwner, OwnLetter } from '../dead-letters/letter-format.ts';
import type { ForwardPosition } from '../position.ts';
import { LetterLog } from './letter-log.ts';
import { difference, has, sizeOf } from './ranges.ts';
import * as rules from './state.ts';

/**
 * The maximum number of bytes that one request reads from the dead-letter log, so that it does not time out.
 */
const SCAN_SIZE_MAX = 16 * 1024 * 1024;
/**
 * A page ends with the dead letter that takes it past this size, so that the page fits the smallest frame.
 */
const PAGE_SIZE_MAX = 32 * 1024;
const PREVIEW_SIZE_MAX = 256;

const NO_COUNTS: LetterCounts = { letters: 0, skipped: 0, partlyAccepted: 0 };

/** Its methods reject with ProtocolError. */
export class LetterRequests {
  readonly #logs: Logs;
  readonly #deadLetterLog: string;
  readonly #position: ForwardPosition;

  constructor(logs: Logs, deadLetterLog: string, position: ForwardPosition) {
    this.#logs = logs;
    this.#deadLetterLog = deadLetterLog;
    this.#position = position;
  }

  /** Lists the waiting and queued dead letters, starting at `from`, with the permissions of `reader`. */
  async list(from: number, limit: number, reader = this.#logs): Promise<ForwardDeadLetterPage> {
    const log = await this.#open(reader);
    if (log === null) return { letters: [], next: null };
    const owner = this.#ownerIn(log);
    const letters: ForwardDeadLetter[] = [];
    let size = 0;
    const next = await scan(log, owner, from, (letter) => {
      if (letter === null) return true;
      letters.push(infoOf(letter, owner.state));
      size += Buffer.byteLength(JSON.stringify(letters.at(-1)));
      return letters.length < limit && size < PAGE_SIZE_MAX;
    });
    return { letters, next: next < log.end ? next : null };
  }

  /** Queues the oldest `limit` waiting dead letters, except those that were partly accepted. */
  async retryAll(limit: number, positionSeen = Infinity): Promise<LetterCounts> {
    const { row } = this.#position;
    const log = await this.#open();
    if (log === null) return NO_COUNTS;
    const counted = await this.#countedAt(log, positionSeen);
    if (counted !== null) {
      const { state } = this.#ownerIn(log);
      const waiting = counted.filter(
        (letter) => letter.kind === 'ordinary' && !rules.isQueued(state, letter),
      );
      return this.#change(log, waiting, rules.queueLetters, limit);
    }
    const owner = this.#ownerIn(log);
    const counts = { ...NO_COUNTS };
    let open = 0;
    const scanned = await scan(log, owner, 0, (letter, offset) => {
      if (letter === null) counts.skipped += Number(!has(owner.state.ordinary.closed, offset));
      else if (!rules.isQueued(owner.state, letter))
        counts[letter.kind === 'partial' ? 'partlyAccepted' : 'letters']++;
      open += Number(letter !== null);
      return counts.letters < limit;
    });
    // Offsets that the scan did not reach are assumed to hold dead letters.
    const end = Math.min(log.end, scanned + (limit - counts.letters));
    const { closed, queued } = owner.state.ordinary;
    counts.letters += sizeOf(difference(difference([{ from: scanned, to: end }], closed), queued));
    const now = this.#ownerIn(log);
    const wasQuiet = now.row.dead === row.dead && now.row.dying === null && now.state.dying === null;
    const isExact = scanned === log.end && wasQuiet && now.state.revision === owner.state.revision;
    // Retention deletes dead letters without notice, so the count of waiting ones is corrected here.
    const settled = isExact ? Math.max(0, row.dead - open) : now.state.settled;
    await this.#commit({ ...rules.queue(now.state, 'ordinary', [{ from: 0, to: end }]), settled });
    return counts;
  }

  /** `positionSeen` is the forward's position when the caller counted. The dead letters of later records are kept. */
  async discardAll(positionSeen = Infinity): Promise<LetterCounts> {
    const { dead } = this.#position.row;
    const log = await this.#open();
    const counted = log && (await this.#countedAt(log, positionSeen));
    if (counted !== null) return this.#change(log!, counted, rules.settleLetters, Infinity);
    const state = log === null ? rules.clearQueue(this.#position.redrive) : this.#ownerIn(log).state;
    const settled = Math.max(dead, state.settled);
    await this.#commit({ ...rules.closeBelow(state, log?.end ?? 0), settled });
    return { ...NO_COUNTS, letters: settled - state.settled };
  }

  /** Dead letters that are no longer waiting are counted as skipped, so the request is safe to retry. */
  async changeNamed(
    offsets: readonly number[],
    change: typeof rules.queueLetters,
    limit: number,
  ): Promise<LetterCounts> {
    const named = [...new Set(offsets)].sort((a, b) => a - b);
    const log = await this.#open();
    if (log === null) return { ...NO_COUNTS, skipped: named.length };
    const owner = this.#ownerIn(log);
    const found: rules.LetterRef[] = [];
    for (const offset of named.filter((each) => each >= log.start && each < log.end)) {
      const kind = (await log.letterAt(offset, owner))?.kind;
      if (kind !== undefined) found.push({ letter: offset, kind });
    }
    const counts = await this.#change(log, found, change, limit);
    return { ...counts, skipped: counts.skipped + named.length - found.length };
  }

  /** Resolves with open dead letters of the records below `positionSeen`, or with null if there are no others. */
  async #countedAt(log: LetterLog, positionSeen: number): Promise<rules.LetterRef[] | null> {
    if (positionSeen === Infinity) return null;
    const counted: rules.LetterRef[] = [];
    let hasLater = false;
    const scanned = await scan(log, this.#ownerIn(log), 0, (letter) => {
      if (letter !== null && letter.record.offset >= positionSeen) hasLater = true;
      else if (letter !== null) counted.push({ letter: letter.letter, kind: letter.kind });
      return true;
    });
    return hasLater || scanned < log.end ? counted : null;
  }

  async #change(
    log: LetterLog,
    letters: readonly rules.LetterRef[],
    change: typeof rules.queueLetters,
    limit: number,
  ): Promise<LetterCounts> {
    const { state } = this.#ownerIn(log);
    const open = letters.filter((letter) => !rules.isClosed(state, letter));
    const changed = change(state, open.slice(0, limit));
    if (rules.isTooScattered(changed)) throw tooScattered();
    await this.#commit(changed);
    return { ...NO_COUNTS, letters: Math.min(open.length, limit), skipped: letters.length - open.length };
  }

  /** Opens the dead-letter log, and reports the queued dead letters that were deleted from it. */
  async #open(logs = this.#logs): Promise<LetterLog | null> {
    const position = this.#position;
    await position.confirm();
    const known = position.redrive.deadLog;
    const log = await LetterLog.open(logs, this.#deadLetterLog, known);
    const before = position.redrive;
    const after = log === null ? rules.clearQueue(before) : log.adopt(before);
    const hasLoss = before.deadLog === known && rules.queuedCount(after) < rules.queuedCount(before);
    if (hasLoss) position.putAdapted(after, this.#deadLetterLog);
    return log;
  }

  #ownerIn(log: LetterLog): LetterOwner {
    const { owner } = this.#position;
    return { ...owner, state: log.adopt(owner.state) };
  }

  async #commit(state: RedriveState): Promise<void> {
    this.#position.putRedrive(state);
    await this.#position.committedRedrive();
  }
}

/**
 * Visits the offsets from `from` on that are not closed for both kinds, until `visit` returns false or
 * SCAN_SIZE_MAX bytes have been read. `visit` receives null unless the offset holds a waiting or queued dead
 * letter. Resolves with the offset at which to continue.
 */
async function scan(
  log: LetterLog,
  owner: LetterOwner,
  from: number,
  visit: (letter: OwnLetter | null, offset: number) => boolean,
): Promise<number> {
  const { state } = owner;
  const closed = difference(state.ordinary.closed, difference(state.ordinary.closed, state.partial.closed));
  for (const range of difference([{ from, to: log.end }], closed)) {
    for (let offset = range.from; offset < range.to; offset++) {
      const letter = await log.letterAt(offset, owner);
      const shouldContinue = visit(letter === null || rules.isClosed(state, letter) ? null : letter, offset);
      if (!shouldContinue || log.bytesRead >= SCAN_SIZE_MAX) return offset + 1;
    }
  }
  return log.end;
}

function infoOf(own: OwnLetter, state: RedriveState): ForwardDeadLetter {
  const { letter, deadAt, reason, status, answer, record } = own;
  return {
    letter,
    offset: record.offset,
    deadAt,
    reason,
    status,
    answer,
    isQueued: rules.isQueued(state, own),
    size: record.value?.length ?? 0,
    preview: record.value?.toString('utf8', 0, PREVIEW_SIZE_MAX) ?? '',
  };
}

function tooScattered(): ProtocolError {
  const message =
    `the dead letters that were handled out of order would form more than ${rules.RANGES_MAX} ranges: ` +
    'handle those between them first, or retry or discard all';
  return new ProtocolError(ErrorCode.INVALID_ARGUMENT, {
    field: 'letters',
    message,
    limit: rules.RANGES_MAX,
  });
}

// Turns the responses of a source into the description in the mirror's log.
//
// Invariant: a stored offset is never beyond the records that precede its entry. Until the mirror has the records that a
// reader has passed, it stores the reader at its own end, and keeps the source's row in memory.
import { isDeepStrictEqual } from 'node:util';
import {
  DESCRIBED_READERS,
  DescribedChange,
  type DescribedReader,
  describedReader,
  keyOf,
  Outcome,
  type ReaderId,
  type ReaderOf,
} from '../../../replica/modules/described-readers.ts';
import { assert } from '../../../wire/assert.ts';
import { Reader } from '../../../wire/bytes.ts';
import { NONE } from '../../../wire/limits.ts';
import {
  ReaderKind,
  type ReadersCursor,
  type ReadersResponse,
} from '../../../wire/operations/mirror-readers.ts';
import { hasSameSchedule } from '../../cron/runs.ts';
import { ForwardError } from '../../forwards/retries.ts';
import type { Copy } from '../copy.ts';
import { localOffsetOf } from '../positions.ts';
import type { MirrorSettings } from '../task.ts';

/** These limits are above all that a log can have. With its overhead, a row must fit one change of a module. */
const ROW_SIZE_MAX = 40 * 1024;
const ROWS_MAX = 30_000;
const SIZE_MAX = 16 * 1024 * 1024;

const NO_CURSOR: ReadersCursor = { feed: 0, version: 0 };

/** `reader` has the source's offsets, and is null for a deletion. */
interface Update extends ReaderId {
  readonly reader: DescribedReader | null;
}

type Settings = Pick<MirrorSettings, 'position' | 'copiesPositions'>;

export class Description {
  cursor = NO_CURSOR;
  /** Whether the updates are those of a complete response from the history that the mirror follows. */
  isConsistent = false;
  readonly #settings: Settings;
  readonly #copy: Copy;
  /** The changes that the log does not have completely, by key. */
  readonly #updates = new Map<string, Update>();
  /** The size of each of the source's rows, by key. */
  readonly #sizes = new Map<string, number>();

  constructor(settings: Settings, copy: Copy) {
    this.#settings = settings;
    this.#copy = copy;
  }

  get isStored(): boolean {
    return this.isConsistent && this.#updates.size === 0;
  }

  /** The source's offset that the mirror must reach before it can store the present updates completely. */
  get neededEnd(): number {
    return [...this.#updates.values()].reduce((end, { reader }) => Math.max(end, neededEndOf(reader)), 0);
  }

  /** Takes the response to a request with the current cursor. @throws ForwardError or FieldError if it is invalid */
  receive({ feed, version, hasMore, changes }: ReadersResponse): void {
    const received = changes.map(({ kind, name, row }) => ({
      kind,
      name,
      reader: decode({ kind, name }, row),
      size: row.length,
    }));
    if (feed !== this.cursor.feed) this.#startOver();
    for (const { size, ...update } of received) {
      const isOwn = update.name === this.#settings.position && isPosition(update);
      this.#updates.set(keyOf(update), isOwn ? { ...update, reader: null } : update);
      if (size === 0) this.#sizes.delete(keyOf(update));
      else this.#sizes.set(keyOf(update), size);
    }
    this.cursor = { feed, version };
    this.isConsistent = !hasMore;
    const size = [...this.#sizes.values()].reduce((sum, one) => sum + one, 0);
    if (size <= SIZE_MAX && Math.max(this.#sizes.size, this.#updates.size / 2) <= ROWS_MAX) return;
    this.#startOver();
    throw new ForwardError('retrying', 'the source describes more readers than a log can have');
  }

  /** Stages the updates, as far as the mirror's records allow. @throws ProtocolError unless the mirror may write */
  store(): void {
    if (!this.isConsistent) return;
    const { progress, hasRoomForEntry, replica } = this.#copy;
    // Readers that advance are how a drop-read log gets room on a full disk.
    if (!hasRoomForEntry && !replica.overlay.stream.rules.dropRead) return;
    for (const update of [...this.#updates.values()].sort((a, b) => rankOf(a) - rankOf(b))) {
      const { reader } = update;
      if (!hasRoomForEntry && reader?.kind === ReaderKind.CRON) continue;
      if (reader === null) this.#delete(update);
      else this.#put(this.#translate(reader));
      if (neededEndOf(reader) <= progress.next) this.#updates.delete(keyOf(update));
    }
  }

  /** Deletes the stored description, which would otherwise become stale. @throws ProtocolError */
  discard(): void {
    this.#startOver();
    this.#updates.clear();
    // The summary is first, so an interrupted deletion leaves no description.
    for (const { reader } of this.#copy.describedReaders.list()) this.#delete(reader);
  }

  /** Every stored row is deleted unless the source sends it again. */
  #startOver(): void {
    this.cursor = NO_CURSOR;
    this.isConsistent = false;
    this.#updates.clear();
    this.#sizes.clear();
    for (const { reader } of this.#copy.describedReaders.list())
      this.#updates.set(keyOf(reader), { kind: reader.kind, name: reader.name, reader: null });
  }

  #translate(reader: DescribedReader): DescribedReader {
    const copy = this.#copy;
    const { position, copiesPositions } = this.#settings;
    if (reader.kind === ReaderKind.SUMMARY) {
      const mirrorPositions = Math.max(0, reader.mirrorPositions - Number(position !== null));
      return { ...reader, mirrorPositions, copiesPositions };
    }
    if (reader.kind === ReaderKind.CRON) return this.#translateCron(reader);
    return { ...reader, offset: Math.max(copy.replica.overlay.logStart, localOffsetOf(copy, reader.offset)) };
  }

  #translateCron(cron: ReaderOf<typeof ReaderKind.CRON>): DescribedReader {
    const copy = this.#copy;
    const { next, sourceBase, isTable } = copy.progress;
    const { lastOffset, lastDue, nextDue } = cron;
    if (lastOffset < next)
      return {
        ...cron,
        lastOffset: isTable || lastOffset < sourceBase ? NONE : localOffsetOf(copy, lastOffset),
      };
    // A run whose record has not arrived is still due here, and so are those since the stored row.
    const stored = copy.describedReaders.get(ReaderKind.CRON, cron.name)?.reader;
    const storedDue = stored !== undefined && hasSameSchedule(stored, cron) ? stored.nextDue : Infinity;
    return { ...cron, lastOffset: NONE, nextDue: Math.max(0, Math.min(storedDue, lastDue, nextDue)) };
  }

  #put(reader: DescribedReader): void {
    const { modules, overlay, nextAppendTime } = this.#copy.replica;
    assert(
      !('offset' in reader) || reader.offset <= overlay.nextOffset,
      'a described reader is inside the log',
    );
    const former = modules.view(DESCRIBED_READERS).get(reader.kind, reader.name);
    if (former?.outcome === Outcome.PENDING && isDeepStrictEqual({ ...former.reader }, reader)) return;
    const row = { reader, changedMs: nextAppendTime, outcome: Outcome.PENDING };
    modules.stage(DESCRIBED_READERS, { type: DescribedChange.PUT, row });
  }

  #delete({ kind, name }: ReaderId): void {
    const { modules } = this.#copy.replica;
    if (modules.view(DESCRIBED_READERS).get(kind, name) !== undefined)
      modules.stage(DESCRIBED_READERS, { type: DescribedChange.DELETE, kind, name });
  }
}

function decode(id: ReaderId, row: Buffer): DescribedReader | null {
  if (row.length === 0) return null;
  // A later release may append fields.
  const reader = describedReader.read(new Reader(row));
  if (row.length <= ROW_SIZE_MAX && keyOf(reader) === keyOf(id)) return reader;
  throw new ForwardError('retrying', 'the source sent an invalid description of a reader');
}

function isPosition({ kind }: ReaderId): boolean {
  return kind === ReaderKind.POSITION || kind === ReaderKind.MIRROR_POSITION;
}

function neededEndOf(reader: DescribedReader | null): number {
  if (reader?.kind === ReaderKind.CRON) return reader.lastOffset + 1;
  return reader !== null && 'offset' in reader ? reader.offset : 0;
}

/** The changes may need several entries. In this order, no prefix of them lacks a reader or passes for a description. */
function rankOf({ kind, reader }: Update): number {
  return kind === ReaderKind.SUMMARY ? 2 : Number(reader === null);
}

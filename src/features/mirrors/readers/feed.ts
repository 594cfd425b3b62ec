// Numbers the changes of a log's readers, so that each mirror gets only the rows that it lacks. All mirrors of an open
// replica share one feed, which exists only in memory. A mirror that meets another feed gets every row again.
import { describedReader, keyOf, type ReaderId } from '../../../replica/modules/described-readers.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { unpooled, Writer } from '../../../wire/bytes.ts';
import {
  ReaderKind,
  type ReadersCursor,
  type ReadersResponse,
  type Stamps,
} from '../../../wire/operations/mirror-readers.ts';
import { readersOf } from './rows.ts';

/** A busy log is scanned at most this often, however many mirrors ask. */
const SCAN_EVERY_MS = 250;
/** A response ends with the row that reaches this size. With the largest row, it fits the smallest frame limit. */
const PAGE_SIZE = 16 * 1024;
/** With more deleted rows than this, the feed starts over under a new id. */
const DELETIONS_MAX = 1_000;
const DELETED = Buffer.alloc(0);

interface Entry extends ReaderId {
  readonly row: Buffer;
  readonly version: number;
}

export interface FeedQuery extends ReadersCursor {
  readonly withMirrorPositions: boolean;
}

export class ReaderFeed {
  readonly #replica: LogReplica;
  #id = 0;
  #version = 0;
  /** The version of the last change that was not about a mirror's position. */
  #commonVersion = 0;
  /** In the order of their versions. */
  readonly #entries = new Map<string, Entry>();
  #scanned = { index: -1, atMs: -Infinity };

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  /** Finds the changes since the last scan. Without `isUrgent`, it may miss the latest ones. */
  update(isUrgent: boolean): void {
    const { commitIndex: index, context } = this.#replica;
    const atMs = context.clock.monotonicMs();
    if (index === this.#scanned.index || (!isUrgent && atMs - this.#scanned.atMs < SCAN_EVERY_MS)) return;
    this.#scanned = { index, atMs };
    const readers = new Map(readersOf(this.#replica).map((reader) => [keyOf(reader), reader]));
    if (this.#id === 0 || this.#entries.size > readers.size + DELETIONS_MAX) {
      this.#id = 1 + context.randomBytes(6).readUIntBE(0, 6);
      this.#entries.clear();
    }
    const w = new Writer();
    for (const reader of readers.values()) {
      w.clear();
      describedReader.write(w, reader);
      this.#put(reader, w.view());
    }
    for (const [key, entry] of [...this.#entries]) if (!readers.has(key)) this.#put(entry, DELETED);
  }

  hasChanges({ feed, version, withMirrorPositions }: FeedQuery): boolean {
    return feed !== this.#id || version < (withMirrorPositions ? this.#version : this.#commonVersion);
  }

  changesSince({ feed, version, withMirrorPositions }: FeedQuery): Omit<ReadersResponse, keyof Stamps> {
    const response: Omit<ReadersResponse, keyof Stamps> = {
      feed: this.#id,
      version: this.#version,
      hasMore: false,
      changes: [],
    };
    const known = feed === this.#id ? version : 0;
    let size = 0;
    for (const entry of this.#entries.values()) {
      if (entry.version <= known || (entry.kind === ReaderKind.MIRROR_POSITION && !withMirrorPositions))
        continue;
      if (size >= PAGE_SIZE) return { ...response, version: entry.version - 1, hasMore: true };
      response.changes.push(entry);
      size += keyOf(entry).length + entry.row.length;
    }
    return response;
  }

  #put({ kind, name }: ReaderId, row: Buffer): void {
    const key = keyOf({ kind, name });
    if (this.#entries.get(key)?.row.equals(row)) return;
    this.#entries.delete(key);
    this.#entries.set(key, { kind, name, row: unpooled(row), version: ++this.#version });
    if (kind !== ReaderKind.MIRROR_POSITION) this.#commonVersion = this.#version;
  }
}

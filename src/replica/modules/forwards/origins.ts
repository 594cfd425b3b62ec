// The state module of origin cursors (wire/forwards/origin.ts). A change, and each row of its snapshot section:
//
//   str origin  u64 next  bytes check
//
// The section is `u32 n` and the rows: the server's own, then those of clients, least recently moved first.
import type { Reader, Writer } from '../../../wire/bytes.ts';
import {
  EXPIRED_ORIGIN_SUFFIX,
  HOLD_MS,
  HOLD_ORIGIN_SUFFIX,
  isServerOrigin,
  ORIGINS_MAX,
  SERVER_ORIGIN_PREFIX,
} from '../../../wire/forwards/origin.ts';
import type { Cursor } from '../../../wire/forwards/origin.ts';
import { keptBytes, str, struct, u64, type Values } from '../../../wire/layout.ts';
import type { ModuleState, StateModule } from '../module.ts';

const cursorMove = struct({ origin: str, next: u64, check: keptBytes });
export type CursorMove = Readonly<Values<typeof cursorMove>>;

/**
 * The cursor `$SOURCE/$until/LOG` says that the records of LOG which came through SOURCE are all below `next`.
 * LOG is SOURCE itself, or a queue whose dead-letter queue is SOURCE. See serve/permissions/sources.ts.
 */
const UNTIL = '/$until/';

export function untilOrigin(source: string, log: string): string {
  return SERVER_ORIGIN_PREFIX + source + UNTIL + log;
}

export class OriginTable implements ModuleState<CursorMove> {
  /** The logs whose dead letters this log holds. */
  readonly sources = new Set<string>();
  /** For each log that an `untilOrigin` names, the offset below which all of its records lie. */
  readonly ends = new Map<string, number>();
  /** The sources that have written at least one dead letter. */
  readonly writers = new Set<string>();
  readonly #own = new Map<string, CursorMove>();
  readonly #clients = new Map<string, CursorMove>();

  get isEmpty(): boolean {
    return this.#own.size === 0 && this.#clients.size === 0;
  }

  get(origin: string): Cursor | undefined {
    return (isServerOrigin(origin) ? this.#own : this.#clients).get(origin);
  }

  /** The cursors of clients, in any order. */
  clients(): IterableIterator<CursorMove> {
    return this.#clients.values();
  }

  serverCursors(): IterableIterator<CursorMove> {
    return this.#own.values();
  }

  /** Returns the lowest offset that a dead-letter retry protects from deletion, or Infinity. */
  heldFrom(clock: { nowMs(): number; steppedSinceMs(stampMs: number): number }): number {
    let lowest = Infinity;
    for (const { origin, next, check } of this.#own.values()) {
      if (!origin.endsWith(HOLD_ORIGIN_SUFFIX) || check.length === 0) continue;
      const untilMs = Number(check.toString());
      if (untilMs + clock.steppedSinceMs(untilMs - HOLD_MS) > clock.nowMs()) lowest = Math.min(lowest, next);
    }
    return lowest;
  }

  /** The offset below which all records are handled dead letters that have outlived their source's retention. */
  get expiredEnd(): number {
    let end = 0;
    for (const { origin, next } of this.#own.values()) {
      if (origin.endsWith(EXPIRED_ORIGIN_SUFFIX)) end = Math.max(end, next);
    }
    return end;
  }

  apply(move: CursorMove): void {
    const { origin } = move;
    if (isServerOrigin(origin)) {
      this.sources.add(sourceOf(origin));
      this.#own.set(origin, move);
      this.#noteRecords(move);
      return;
    }
    this.#clients.delete(origin);
    this.#clients.set(origin, move);
    if (this.#clients.size > ORIGINS_MAX) this.#clients.delete(this.#clients.keys().next().value!);
  }

  #noteRecords({ origin, next }: CursorMove): void {
    const log = origin.split(UNTIL)[1];
    if (log !== undefined) this.ends.set(log, Math.max(next, this.ends.get(log) ?? 0));
    else if (next > 0 && !origin.endsWith(HOLD_ORIGIN_SUFFIX)) this.writers.add(sourceOf(origin));
  }

  write(w: Writer): void {
    w.u32(this.#own.size + this.#clients.size);
    for (const move of [...this.#own.values(), ...this.#clients.values()]) cursorMove.write(w, move);
  }

  read(r: Reader): void {
    for (let left = r.u32('origins'); left > 0; left--) this.apply(cursorMove.read(r));
  }
}

export const ORIGINS: StateModule<OriginTable, CursorMove> = {
  id: 1,
  activeVersion: 2,
  codec: cursorMove,
  create: (): OriginTable => new OriginTable(),
};

/** Returns the source log of a server origin, which has the form `$LOG` or `$LOG/…`. */
export function sourceOf(origin: string): string {
  return origin.slice(SERVER_ORIGIN_PREFIX.length).split('/', 1)[0]!;
}

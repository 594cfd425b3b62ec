// The state module of origin cursors (wire/origin.ts). A change, and each row of its snapshot section:
//
//   str origin  u64 next  bytes check
//
// The section is `u32 n` and the rows: the server's own, then those of clients, least recently moved first.
import type { Codec, Reader, Writer } from '../../wire/bytes.ts';
import { isServerOrigin, ORIGINS_MAX, SERVER_ORIGIN_PREFIX } from '../../wire/origin.ts';
import type { Cursor } from '../../wire/origin.ts';
import type { ModuleState, StateModule } from './module.ts';

export interface CursorMove extends Cursor {
  readonly origin: string;
}

const cursorMove: Codec<CursorMove> = {
  write(w: Writer, { origin, next, check }: CursorMove): void {
    w.str(origin);
    w.u64(next);
    w.bytes(check);
  },
  read: (r: Reader): CursorMove => ({
    origin: r.str('origin'),
    next: r.u64('next'),
    check: ownCopy(r.bytes('check')),
  }),
};

export class OriginTable implements ModuleState<CursorMove> {
  /** The logs whose dead letters this log holds. */
  readonly sources = new Set<string>();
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

  apply(move: CursorMove): void {
    const { origin } = move;
    if (isServerOrigin(origin)) {
      this.sources.add(sourceOf(origin));
      this.#own.set(origin, move);
      return;
    }
    this.#clients.delete(origin);
    this.#clients.set(origin, move);
    if (this.#clients.size > ORIGINS_MAX) this.#clients.delete(this.#clients.keys().next().value!);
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

/** A server's origin is `$LOG` or `$LOG/…`, after the log that the records come from. */
export function sourceOf(origin: string): string {
  return origin.slice(SERVER_ORIGIN_PREFIX.length).split('/', 1)[0]!;
}

/** Not from Node's pool: each of 10,000 small checks would keep a slab of 8 KiB alive. */
export function ownCopy(bytes: Buffer): Buffer {
  const copy = Buffer.alloc(bytes.length);
  bytes.copy(copy);
  return copy;
}

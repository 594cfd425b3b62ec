// The state module of senders: who last moved each origin cursor, and when. Delivery does not depend on it. A
// change, and each row of its snapshot section:
//
//   str origin  str identity  u64 last_seen      a change with last_seen NONE removes the row
//
// The section is a list of the rows, least recently noted first.
import { type Reader, readList, type Writer, writeList } from '../../../wire/bytes.ts';
import { str, struct, u64OrNone, type Values } from '../../../wire/layout.ts';
import { NONE } from '../../../wire/limits.ts';
import { ORIGINS_MAX } from '../../../wire/forwards/origin.ts';
import type { ModuleState, StateModule } from '../module.ts';

const rowCodec = struct({
  origin: str,
  identity: str,
  /** Unix ms. */
  lastSeen: u64OrNone,
});
export type SenderRow = Readonly<Values<typeof rowCodec>>;

export class SenderTable implements ModuleState<SenderRow> {
  readonly #rows = new Map<string, SenderRow>();

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  get size(): number {
    return this.#rows.size;
  }

  get(origin: string): SenderRow | undefined {
    return this.#rows.get(origin);
  }

  /** Returns the rows, least recently updated first. */
  rows(): IterableIterator<SenderRow> {
    return this.#rows.values();
  }

  apply(row: SenderRow): void {
    this.#rows.delete(row.origin);
    if (row.lastSeen !== NONE) this.#rows.set(row.origin, row);
    if (this.#rows.size > ORIGINS_MAX) this.#rows.delete(this.#rows.keys().next().value!);
  }

  write(w: Writer): void {
    writeList(w, [...this.#rows.values()], rowCodec.write);
  }

  read(r: Reader): void {
    for (const row of readList(r, 'senders', rowCodec.read)) this.apply(row);
  }
}

export const SENDERS: StateModule<SenderTable, SenderRow> = {
  id: 6,
  activeVersion: 3,
  codec: rowCodec,
  create: (): SenderTable => new SenderTable(),
};

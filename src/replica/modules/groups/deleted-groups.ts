// The default start of each group that was deleted and has not been created again. These offsets do not hold back
// drop-read. Their part of a snapshot is `u16 n`, then n × { str name, u64 offset }, oldest deletion first.
import type { Reader, Writer } from '../../../wire/bytes.ts';

/** Beyond this number, a log forgets its oldest deletion. */
export const DELETED_GROUPS_MAX = 1_000;

export class DeletedGroups {
  readonly #offsets = new Map<string, number>();

  get size(): number {
    return this.#offsets.size;
  }

  offsetOf(name: string): number | undefined {
    return this.#offsets.get(name);
  }

  remember(name: string, offset: number): void {
    this.#offsets.delete(name);
    this.#offsets.set(name, offset);
    if (this.size > DELETED_GROUPS_MAX) this.#offsets.delete(this.#offsets.keys().next().value!);
  }

  forget(name: string): void {
    this.#offsets.delete(name);
  }

  /** Forgets the groups that would start at the log's start anyway. */
  trimmed(logStart: number): void {
    for (const [name, offset] of this.#offsets) if (offset <= logStart) this.#offsets.delete(name);
  }

  /** Lowers the offsets beyond the end of a log that has lost its newest records. */
  rewind(nextOffset: number): void {
    for (const [name, offset] of this.#offsets) if (offset > nextOffset) this.#offsets.set(name, nextOffset);
  }

  write(w: Writer): void {
    w.u16(this.size);
    for (const [name, offset] of this.#offsets) {
      w.str(name);
      w.u64(offset);
    }
  }

  read(r: Reader): void {
    for (let left = r.u16('deleted'); left > 0; left--) this.#offsets.set(r.str('name'), r.u64('offset'));
  }
}

// Turns records into the lines that `consume` prints, and gathers them into writes.
import type { LogRecord } from '../../client/client.ts';
import { Writer } from '../../wire/bytes.ts';
import { writeStdout } from '../output/stdout.ts';

/** Appends a record's line, without the newline. */
export type Format = (w: Writer, record: LogRecord) => void;

const NEWLINE = 0x0a;
/** Output is gathered into writes of about this size, in bytes. */
const WRITE_SIZE = 64 * 1024;

/** The writer whose bytes stdout has taken last. All partitions share it, because it can be as large as any record. */
let spareWriter: Writer | null = null;

export function formatLines(records: readonly LogRecord[], format: Format): Buffer {
  const w = new Writer();
  for (const record of records) writeLine(w, record, format);
  return w.view();
}

function writeLine(w: Writer, record: LogRecord, format: Format): void {
  format(w, record);
  w.u8(NEWLINE);
}

export class Output {
  records = 0;
  bytes = 0;
  readonly #format: Format;
  readonly #taken: (nextOffset: number, lastTerm: number) => void;
  /** Null while no line is waiting. */
  #writer: Writer | null = null;
  #nextOffset = 0;
  #lastTerm = 0;

  /** `taken` is called when stdout has every record before `nextOffset`. */
  constructor(format: Format, taken: (nextOffset: number, lastTerm: number) => void) {
    this.#format = format;
    this.#taken = taken;
  }

  /** Returns a promise when stdout is slow: wait for it before the next record. */
  add(record: LogRecord): Promise<void> | null {
    if (this.#writer === null) [this.#writer, spareWriter] = [spareWriter ?? new Writer(), null];
    writeLine(this.#writer, record, this.#format);
    this.records++;
    this.#nextOffset = record.offset + 1;
    this.#lastTerm = record.term;
    return this.#writer.length >= WRITE_SIZE ? this.flush() : null;
  }

  flush(): Promise<void> | null {
    const writer = this.#writer;
    if (writer === null) return null;
    this.bytes += writer.length;
    this.#writer = null;
    const nextOffset = this.#nextOffset;
    const lastTerm = this.#lastTerm;
    return writeStdout(writer.view(), () => {
      writer.clear();
      spareWriter = writer;
      this.#taken(nextOffset, lastTerm);
    });
  }
}

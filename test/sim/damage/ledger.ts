// What clients have learned about one log. Every acknowledgment and every record that is read must agree with it.
import { baseOffset, batchSize } from '../../../src/wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import { RecordReader } from '../../../src/wire/record.ts';
import { demand } from '../core/failure.ts';

export class Ledger {
  readonly name: string;
  uid = '';
  /** The highest start that a trim has asked for, and that a response has confirmed. */
  trimAsked = 0;
  trimmed = 0;
  /** The offset after the last record that was acknowledged or read. */
  end = 0;
  /** The size of each record that was sent, by its number. */
  readonly #sizes: number[] = [];
  readonly #numberAt = new Map<number, number>();
  readonly #offsetOf = new Map<number, number>();
  readonly #refused = new Set<number>();

  constructor(name: string) {
    this.name = name;
  }

  /** Returns a value that is sent only once, and its number. */
  newRecord(size: number): { number: number; value: Buffer } {
    const number = this.#sizes.push(size) - 1;
    return { number, value: Buffer.from(this.#valueOf(number), 'latin1') };
  }

  /** `endBefore` is the log's end when the record was sent. */
  acknowledged(number: number, offset: number, endBefore: number): void {
    demand(
      offset >= endBefore,
      'I8',
      () => `${this.name} had ${endBefore} records, and reuses offset ${offset}`,
    );
    this.#place(number, offset);
  }

  /** The server has promised that the record is not stored. */
  refused(number: number): void {
    this.#refused.add(number);
  }

  /** Checks the batches of a read from `offset`, and returns the offset after them. */
  read(batches: Buffer, offset: number): number {
    let next = offset;
    for (let at = 0; at < batches.length; at += batchSize(batches, at), next++) {
      const found = baseOffset(batches, at);
      demand(
        found === next,
        'silent loss',
        () => `a read of ${this.name} at ${next} returns offset ${found}`,
      );
      const reader = new RecordReader().reset(batches, at + BATCH_HEADER_SIZE, at + batchSize(batches, at));
      reader.next();
      const value = batches.toString('latin1', reader.valueStart, reader.valueEnd);
      const number = Number.parseInt(value, 10);
      const wasSent = number < this.#sizes.length && value === this.#valueOf(number);
      demand(wasSent, 'reads', () => `offset ${found} of ${this.name} has a value that nobody sent`);
      this.#place(number, found);
    }
    return next;
  }

  #place(number: number, offset: number): void {
    const what = `record ${number} is at offset ${offset} of ${this.name}`;
    const other = this.#numberAt.get(offset) ?? number;
    const earlier = this.#offsetOf.get(number) ?? offset;
    demand(other === number, 'I8', () => `${what}, where record ${other} was`);
    demand(earlier === offset, 'I7', () => `${what}, and also at ${earlier}`);
    demand(!this.#refused.has(number), 'I12', () => `${what}, although it was refused`);
    this.#numberAt.set(offset, number);
    this.#offsetOf.set(number, offset);
    this.end = Math.max(this.end, offset + 1);
  }

  #valueOf(number: number): string {
    return `${number} of ${this.name} `.padEnd(this.#sizes[number]!, `${number}.`);
  }
}

// The output of the snappy and LZ4 decoders. Both formats consist of literals and of matches, which repeat earlier
// output.
import { KafkaCode, KafkaRefusal, MalformedError } from '../../kafka-wire/errors.ts';
import { Bytes } from '../../kafka-wire/copy.ts';

export function batchTooLarge(sizeMax: number): KafkaRefusal {
  const message = `a batch must have at most ${sizeMax} bytes uncompressed: lower the producer's batch size`;
  return new KafkaRefusal(KafkaCode.MESSAGE_TOO_LARGE, message);
}

export class OutputWindow {
  length = 0;
  #output = Bytes.allocate(0);
  #capacity = 0;
  readonly #sizeMax: number;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  get bytes(): Buffer {
    return this.#output.buffer.subarray(0, this.length);
  }

  /** Allocates room for an estimated size, which may exceed the limit. */
  expect(size: number): void {
    this.makeRoom(Math.min(size, this.#sizeMax - this.length));
  }

  /** @throws KafkaError if the output would exceed its limit */
  makeRoom(size: number): void {
    if (size > this.#capacity - this.length) this.#grow(this.length + size);
  }

  /** Appends source[from, from + size), which must lie before `end`. */
  literal(source: Bytes, from: number, size: number, end: number): void {
    if (size > end - from) throw new MalformedError('a literal exceeds its block');
    this.makeRoom(size);
    source.copyTo(from, size, this.#output, this.length);
    this.length += size;
  }

  /** Appends `size` bytes that begin `distance` bytes before the end of the output. */
  match(distance: number, size: number): void {
    if (distance === 0 || distance > this.length)
      throw new MalformedError('a match begins outside the output');
    this.makeRoom(size);
    const output = this.#output;
    const from = this.length - distance;
    const end = this.length + size;
    // A match may overlap its own output. Each round then doubles the part that can be copied at once.
    for (let to = this.length; to < end; to += to - from)
      output.copyTo(from, Math.min(end - to, to - from), output, to);
    this.length = end;
  }

  #grow(needed: number): void {
    if (needed > this.#sizeMax) throw batchTooLarge(this.#sizeMax);
    const capacity = Math.min(this.#sizeMax, Math.max(needed, 2 * this.#capacity));
    this.#output = Bytes.allocate(capacity, this.#output, this.length);
    this.#capacity = this.#output.capacity;
  }
}

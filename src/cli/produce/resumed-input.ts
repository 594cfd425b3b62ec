// The input of `produce --resume NAME`, which is given from its first line each time. The server counts the
// batches of a producer. With each record in a batch of its own, that is the number of records stored, and
// so many lines are skipped.
import type { ProducerOptions } from '../../client/client.ts';
import { CliError } from '../command.ts';

/** Keeps these producers apart from those of --producer, whose batches hold more than one record. */
const NAME_PREFIX = 'lines.';
const IN_FLIGHT = 64;
const BUFFER_BYTES = 256 * 1024;
/** An input that pauses for so long before its first new line may be the wrong one. */
const STALLED_MS = 2_000;

export function resumingProducer(name: string): ProducerOptions {
  return { name: `${NAME_PREFIX}${name}`, batchRecords: 1, maxInFlight: IN_FLIGHT, bufferBytes: BUFFER_BYTES };
}

export class ResumedInput {
  readonly #name: string;
  readonly #stored: number;
  #passed = 0;
  readonly #watch: NodeJS.Timeout;

  /** `stored`: how many records of this input the server has. */
  constructor(name: string, stored: number) {
    this.#name = name;
    this.#stored = stored;
    let before = -1;
    this.#watch = setInterval(() => {
      if (this.#passed === before) process.stderr.write(`sidelog: waiting for more: ${this.#mismatch('so far the input has')}\n`);
      if (this.#passed === before || this.#passed === stored) this.close();
      before = this.#passed;
    }, STALLED_MS);
    this.#watch.unref();
  }

  /** Takes the next record; true: it is stored already. */
  skips(): boolean {
    if (this.#passed === this.#stored) return false;
    this.#passed += 1;
    return true;
  }

  /** At the end of the input: what is wrong with it, or null. */
  end(): CliError | null {
    return this.#passed === this.#stored ? null : new CliError(this.#mismatch('the input has'));
  }

  close(): void {
    clearInterval(this.#watch);
  }

  #mismatch(has: string): string {
    return `${has} ${this.#passed} of the ${this.#stored} records of "${this.#name}" that are stored already; is it another input?`;
  }
}

/** Reports a last line without a newline, which may be half-written. */
export function tellUnfinished(size: number): void {
  process.stderr.write(`sidelog: the last line has no newline and was left out (${size} bytes)\n`);
}

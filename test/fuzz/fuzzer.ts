// Makes inputs for a target, gives them to it, and keeps those that it cannot bear.
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Prng } from '../support/prng.ts';
import { certificates, configuration, policy } from './files.ts';
import { crcKernel, recordsKernel, snappyKernel } from './kafka-kernels.ts';
import { kafkaBatches, lz4, snappy } from './kafka-records.ts';
import { kafkaRequests } from './kafka-requests.ts';
import { kafkaResponses } from './kafka-responses.ts';
import { modules, stories } from './modules.ts';
import { Mutator } from './mutator.ts';
import { batches, frames, peers } from './wires.ts';
import { writeJournal } from './write-journal.ts';

export interface Target {
  readonly name: string;
  /** Fewer than usual, where one input takes long. */
  readonly inputsInTest?: number;
  /** Makes one input: something right, more or less spoiled. */
  make(mutator: Mutator): Buffer;
  /** Takes it. Throws, or rejects, when what reads it does what it must not. */
  take(input: Buffer): void | Promise<void>;
}

export const TARGETS: readonly Target[] = [
  frames, batches, peers, stories, modules, policy, configuration, certificates, kafkaRequests, kafkaBatches, snappy, lz4,
  writeJournal, crcKernel, snappyKernel, recordsKernel, kafkaResponses,
];

const KEPT = 'test/fuzz/kept';
/** No input needs so much processor time. */
const SLOW_MS = 2_000;

export class Fuzzer {
  readonly failures: string[] = [];
  count = 0;
  readonly #target: Target;
  readonly #mutator: Mutator;

  constructor(target: Target, seed: number) {
    this.#target = target;
    this.#mutator = new Mutator(new Prng(seed));
  }

  /** Gives it what some version could not bear. */
  async replayKept(): Promise<void> {
    if (!existsSync(KEPT)) return;
    for (const file of readdirSync(KEPT)) if (file.startsWith(`${this.#target.name}-`)) await this.#take(readFileSync(join(KEPT, file)));
  }

  async run(inputs: number): Promise<void> {
    for (let i = 0; i < inputs && this.failures.length === 0; i++) await this.#take(this.#target.make(this.#mutator));
  }

  async #take(input: Buffer): Promise<void> {
    this.count++;
    const before = process.cpuUsage();
    try {
      await this.#target.take(input);
      const { user, system } = process.cpuUsage(before);
      const ms = (user + system) / 1000;
      if (ms > SLOW_MS) throw new Error(`it took ${Math.round(ms)} ms`);
    } catch (error) {
      const { name } = this.#target;
      const path = join(KEPT, `${name}-${createHash('sha256').update(input).digest('hex').slice(0, 12)}`);
      writeFileSync(path, input);
      this.failures.push(`${path}: ${(error as Error).stack}`);
    }
  }
}

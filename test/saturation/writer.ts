// A client that appends to one log through one node as fast as it can, and accounts for each of its records.
import { setTimeout as sleep } from 'node:timers/promises';
import type { Connection, Protocol } from './protocols.ts';

const RETRY_MS = 100;

export class Writer {
  readonly name: string;
  readonly address: string;
  readonly log: string;
  ackedBytes = 0;
  longestPauseMs = 0;
  failureCount = 0;
  lastFailure = '';
  readonly #protocol: Protocol;
  /** For each call of `append`: whether it was acknowledged, and how many of its records the reader has seen. */
  readonly #calls: { isAcked: boolean; seenCount: number }[] = [];
  #ackedAtMs = performance.now();
  #isStopped = false;

  constructor(name: string, protocol: Protocol, address: string, log: string) {
    this.name = name;
    this.#protocol = protocol;
    this.address = address;
    this.log = log;
  }

  /** Resolves after `stop`. A writer whose call has failed opens a new connection, and does not repeat that call. */
  async run(): Promise<void> {
    while (!this.#isStopped) {
      try {
        const connection = await this.#protocol.open(this.address, this.log, this.name);
        const state = { hasFailed: false };
        await Promise.all(Array.from({ length: this.#protocol.depth }, () => this.#write(connection, state)));
        await connection.close();
      } catch (error) {
        this.#failed(error);
      }
      await sleep(RETRY_MS);
    }
  }

  stop(): void {
    this.notePause();
    this.#isStopped = true;
  }

  /** Ends the current pause. Call `excusePause` instead for the time during which the writer's node was down. */
  notePause(): void {
    this.longestPauseMs = Math.max(this.longestPauseMs, performance.now() - this.#ackedAtMs);
    this.excusePause();
  }

  excusePause(): void {
    this.#ackedAtMs = performance.now();
  }

  saw(call: number): void {
    this.#calls[call]!.seenCount++;
  }

  /** The calls whose records are not in the log as often as they must be. */
  get wrongCalls(): string[] {
    const { count } = this.#protocol;
    return this.#calls.flatMap(({ isAcked, seenCount }, call) => {
      const isRight = isAcked ? seenCount === count : seenCount <= count;
      return isRight
        ? []
        : [`${this.name}: the log has ${seenCount} of the ${count} records of call ${call}`];
    });
  }

  async #write(connection: Connection, state: { hasFailed: boolean }): Promise<void> {
    const { count, size } = this.#protocol;
    while (!this.#isStopped && !state.hasFailed) {
      const call = { isAcked: false, seenCount: 0 };
      const value = `${this.name} ${this.#calls.push(call) - 1} `.padEnd(size, '.');
      try {
        await connection.append(new Array(count).fill(value));
        call.isAcked = true;
        this.ackedBytes += count * size;
        this.notePause();
      } catch (error) {
        state.hasFailed = true;
        this.#failed(error);
      }
    }
  }

  #failed(error: unknown): void {
    this.failureCount++;
    this.lastFailure = (error as Error).message.slice(0, 160);
  }
}

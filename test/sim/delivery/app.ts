// A client of an installation whose requests are promises.
import { walkBatches } from '../../../src/client/batches.ts';
import type { LogRecord } from '../../../src/client/types.ts';
import type { Reader } from '../../../src/wire/bytes.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import type { Layout } from '../../../src/wire/layout.ts';
import * as messages from '../../../src/wire/messages.ts';
import { FETCH_LINEARIZABLE, From, Op, opName } from '../../../src/wire/ops.ts';
import { ClientLink, type Outcome } from '../clients/link.ts';
import { Violation } from '../core/failure.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { Stage } from './stage.ts';

/** What a request may meet in a world with faults, besides the errors that are marked as retriable. */
const PASSING: readonly number[] = [ErrorCode.LOG_STOPPED, ErrorCode.INTERNAL];
/** A connection on which an answer takes longer is given up. */
const SILENCE_MS = 15_000;

export type Refused = Extract<Outcome<unknown>, { ok: false }>;

export class App {
  readonly name: string;
  readonly link: ClientLink;
  readonly #stage: Stage;
  readonly #waiting: (() => void)[] = [];

  constructor(stage: Stage, name: string, nodes: readonly SimNode[]) {
    this.name = name;
    this.#stage = stage;
    if (!stage.clientNames.includes(name)) stage.clientNames.push(name);
    const ready = () => {
      for (const resolve of this.#waiting.splice(0)) resolve();
    };
    this.link = new ClientLink(stage, name, stage.prng.fork(), () => nodes, { ready, lost: () => {} });
  }

  /** One try, once there is a connection. */
  async call<Q, A>(
    op: Op,
    request: Layout<Q>,
    value: Q,
    answer: { read(r: Reader): A },
  ): Promise<Outcome<A>> {
    const { link } = this;
    while (!link.ready) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    let isOpen = true;
    void this.#stage.sleep(SILENCE_MS).then(() => isOpen && link.drop());
    // Answers are views of the connection's buffer.
    const copying = { read: (r: Reader) => answer.read(r.reset(Buffer.from(r.rest()))) };
    const outcome = await new Promise<Outcome<A>>((done) => {
      link.deliver(() => link.call(op, request, value, copying, done));
    });
    isOpen = false;
    this.#stage.counters.ended(opName(op), outcome.ok ? 0 : outcome.code);
    if (!outcome.ok) this.#stage.say(`${this.name}: ${opName(op)} fails: ${outcome.error.message}`);
    return outcome;
  }

  /** Tries until there is an answer, or an error among `expected`. */
  async insist<Q, A>(
    op: Op,
    request: Layout<Q>,
    value: Q,
    answer: { read(r: Reader): A },
    expected: readonly number[] = [],
  ): Promise<Outcome<A>> {
    for (;;) {
      const outcome = await this.call(op, request, value, answer);
      if (outcome.ok || expected.includes(outcome.code)) return outcome;
      await this.recover(op, outcome);
    }
  }

  async get<Q, A>(op: Op, request: Layout<Q>, value: Q, answer: { read(r: Reader): A }): Promise<A> {
    const outcome = await this.insist(op, request, value, answer);
    return (outcome as Extract<typeof outcome, { ok: true }>).value;
  }

  /** Waits before the next try, which often goes to another node. An error that cannot pass is a violation. */
  async recover(op: Op, { code, retriable, error }: Refused): Promise<void> {
    if (!retriable && !PASSING.includes(code)) {
      throw new Violation('answers', `${this.name}: ${opName(op)} got ${error.code}: ${error.message}`);
    }
    const { prng } = this.#stage;
    if (prng.chance(0.3)) this.link.leave();
    await this.#stage.sleep(prng.between(5, 300));
  }

  async create(log: string): Promise<void> {
    const settings = { replication: 0, intervalMs: 0, retainBytes: 0, retainMs: 0, segmentBytes: 0 } as const;
    const request = { log, durability: 1, compressions: 0, ...settings } as const;
    const { createLogRequest, createLogResponse } = messages;
    await this.insist(Op.CREATE_LOG, createLogRequest, request, createLogResponse, [ErrorCode.LOG_EXISTS]);
  }

  /** All records that the log has; none if there is no such log. */
  async readAll(log: string): Promise<LogRecord[]> {
    const records: LogRecord[] = [];
    const limits = {
      flags: FETCH_LINEARIZABLE,
      positionName: '',
      minBytes: 0,
      maxBytes: 1 << 19,
      maxWaitMs: 0,
    };
    for (let from: From = From.EARLIEST, value = 0; ; from = From.OFFSET) {
      const request = { log, from, value, ...limits };
      const { fetchRequest, fetchResponse } = messages;
      const found = await this.insist(Op.FETCH, fetchRequest, request, fetchResponse, [
        ErrorCode.LOG_NOT_FOUND,
      ]);
      if (!found.ok) return records;
      const { batches, startOffset, committedEnd } = found.value;
      const walk = walkBatches(batches, 0, batches.length, startOffset);
      for (const span of walk.spans) records.push(...(await span.records()));
      value = walk.nextOffset;
      if (value >= committedEnd) return records;
    }
  }
}

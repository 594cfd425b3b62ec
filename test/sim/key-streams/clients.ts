// The clients of the streams in one log. Like the HTTP API, they use the typed service of any running node.
import type {
  ChangeRequest,
  ChangeResponse,
  ReadResponse,
} from '../../../src/features/key-streams/operations.ts';
import {
  Action,
  CHANGE_KEY_STREAM,
  KeyOutcome,
  ReadFrom,
} from '../../../src/features/key-streams/operations.ts';
import {
  STREAM_END,
  STREAM_START,
  type StreamPosition,
  StreamReader,
} from '../../../src/features/key-streams/reader.ts';
import { emptyRequest } from '../../../src/features/key-streams/state.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import { Outcome, type StreamProducer } from '../../../src/wire/streams/stream.ts';
import { appending, creation, valuesOf } from '../../features/key-streams/requests.ts';
import { ADMIN, type Stage } from '../delivery/stage.ts';
import { type StreamHistory, streamName } from './history.ts';

const CALL_MS_MAX = 3_000;
/** The errors that disk faults cause, in addition to those that are marked as retriable. */
const EXPECTED_ERRORS: readonly number[] = [ErrorCode.LOG_STOPPED, ErrorCode.INTERNAL];

export class StreamClients {
  isStopping = false;
  readonly history: StreamHistory;
  readonly #stage: Stage;
  #producerCount = 0;

  constructor(stage: Stage, history: StreamHistory) {
    this.#stage = stage;
    this.history = history;
  }

  /** Most requests use one key, so that its stream has more producers than its state holds. */
  drawKey(): string {
    const { prng } = this.#stage;
    return `room/${prng.chance(0.6) ? 0 : prng.next(8)}`;
  }

  /** Creates or finds a stream, and appends to it as a new producer. */
  async produce(): Promise<void> {
    const { prng } = this.#stage;
    const key = this.drawKey();
    const created = await this.#change(key, creation({ ttlSeconds: prng.pick([NONE, NONE, 1, 4]) }));
    if (created?.stream == null) return;
    const producer = { id: `p${this.#producerCount++}`, epoch: 0, seq: 0 };
    for (let left = prng.between(1, 12); left > 0 && !this.isStopping; left--) {
      if (!(await this.#append(key, created.stream.id, { ...producer }))) return;
      Object.assign(
        producer,
        prng.chance(0.1) ? { epoch: producer.epoch + 1, seq: 0 } : { seq: producer.seq + 1 },
      );
      await this.#stage.sleep(prng.next(200));
    }
  }

  /** Retries until there is a response, and sometimes once more. Returns false if the append was refused. */
  async #append(key: string, expectedId: number, producer: StreamProducer): Promise<boolean> {
    const { prng, counters } = this.#stage;
    const { history } = this;
    const prefix = `${streamName(key, expectedId)} ${producer.id}.${producer.epoch}.${producer.seq}`;
    const values = Array.from({ length: prng.between(1, 3) }, (_, number) => `${prefix}.${number}`);
    const fields = { ...appending(key, values, { producer, closes: prng.chance(0.01) }), expectedId };
    let isCertain = true;
    for (let responsesLeft = prng.pick([1, 1, 2]); responsesLeft > 0;) {
      const response = await this.#change(key, fields);
      // An attempt without a response may still be executed after any later trim.
      isCertain &&= response !== null || history.log !== 'trimmed';
      for (const value of values) history.trimmedAtRetry.set(value, isCertain ? history.trimmedTo : Infinity);
      if (response !== null) {
        const isForgotten =
          response.outcome === Outcome.SEQ_GAP && response.stream!.start >= history.trimmedTo;
        history.check(!isForgotten, 'forgotten producer', `${prefix} was refused as out of sequence`);
        if (response.outcome > Outcome.DUPLICATE) return false;
        for (const value of values) history.acked.add(value);
        responsesLeft--;
      }
      if (responsesLeft > 0) await this.#stage.sleep(prng.next(800));
    }
    counters.recordsAcked += values.length;
    return true;
  }

  /** Deletes a stream, and may close it first. */
  async closeAndDelete(): Promise<void> {
    const { prng } = this.#stage;
    const key = this.drawKey();
    if (prng.chance(0.5)) await this.#change(key, appending(key, [], { closes: true }));
    await this.#stage.sleep(prng.next(400));
    await this.#change(key, { action: Action.DELETE });
  }

  /** Creates a stream with a TTL, and follows it as a signed link does. */
  async followLink(): Promise<void> {
    const key = `linked/${this.history.linkedKeys.size}`;
    this.history.linkedKeys.add(key);
    await this.#change(key, creation({ ttlSeconds: 1 }));
    await this.follow(key, false);
  }

  /** Follows a stream through several connections, with pauses in which the log may be trimmed. */
  async follow(key = this.drawKey(), renews = true): Promise<void> {
    const { prng } = this.#stage;
    let position: StreamPosition | null = prng.chance(0.8) ? STREAM_START : STREAM_END;
    for (let left = 6; left > 0 && position !== null && !this.isStopping; left--) {
      const from: StreamPosition = position;
      const result = await this.#call((logs) => this.#readSome(logs, key, from, renews));
      if (result !== null) position = result.next;
      await this.#stage.sleep(prng.next(prng.pick([50, 1_500])));
    }
  }

  /** Reads a stream from its start, and retries until that succeeds. */
  async readFromStart(key: string): Promise<void> {
    while ((await this.#call((logs) => this.#readSome(logs, key, STREAM_START, true))) === null);
  }

  /** Checks that an append wakes a reader long before its wait ends. Call this only after the faults. */
  async checkWakeUp(key: string): Promise<void> {
    const wakeUp = async (logs: Logs): Promise<ReadResponse> => {
      const reader = this.#readerOf(logs, key, true);
      const { nextOffset } = await reader.open(STREAM_END);
      const reading = reader.next(nextOffset, 20 * CALL_MS_MAX);
      return (await Promise.all([reading, this.#change(key, appending(key, ['wake up']))]))[0];
    };
    while ((await this.#change(key, creation())) === null);
    while ((await this.#call(wakeUp)) === null);
  }

  #readerOf(logs: Logs, key: string, renews: boolean): StreamReader {
    const monotonicMs = () => this.#stage.nowMs;
    return new StreamReader({ logs, log: this.history.log, key: Buffer.from(key), renews, monotonicMs });
  }

  async #readSome(logs: Logs, key: string, from: StreamPosition, renews: boolean) {
    const stage = this.#stage;
    const reader = this.#readerOf(logs, key, renews);
    const observed = this.history.observe(key);
    let response = await reader.open(from);
    observed(response.stream);
    let next = this.#record(key, from, response);
    for (let left = stage.prng.next(5); left > 0 && response.outcome === KeyOutcome.OK; left--) {
      response = await reader.next(next!.offset, stage.prng.pick([0, 500]));
      next = this.#record(key, next!, response);
    }
    return { next };
  }

  /** Returns the position at which the reader continues, or null if its stream is gone. */
  #record(key: string, position: StreamPosition, response: ReadResponse): StreamPosition | null {
    const { history } = this;
    const { outcome, nextOffset: to } = response;
    history.check(
      outcome !== KeyOutcome.BAD_OFFSET,
      'false gap',
      `${key} refused the offset ${position.offset}`,
    );
    if (outcome !== KeyOutcome.OK && outcome !== KeyOutcome.TRIMMED) return null;
    const id = position.from === ReadFrom.OFFSET ? position.id : response.stream!.id;
    const stream = streamName(key, id);
    const from = position.from === ReadFrom.END ? to : position.offset;
    const values = valuesOf(response);
    const foreign = values.find((value) => !value.startsWith(`${stream} `));
    history.check(foreign === undefined, 'foreign record', `a reader of ${stream} got ${foreign}`);
    if (outcome === KeyOutcome.OK) history.reads.push({ stream, from, to, values });
    else history.gaps.push({ stream, from, to, trimmedTo: history.trimmedTo });
    return { from: ReadFrom.OFFSET, id, offset: to };
  }

  async #change(key: string, fields: Partial<ChangeRequest>): Promise<ChangeResponse | null> {
    const request = { ...emptyRequest(this.history.log, Buffer.from(key), Action.WRITE), ...fields };
    const observed = this.history.observe(key);
    const response = await this.#call((logs) => logs.invoke(CHANGE_KEY_STREAM, request));
    if (response !== null) observed(response.stream);
    return response;
  }

  /** Resolves with null if the work fails, takes too long, or its node stops. */
  async #call<T>(work: (logs: Logs) => Promise<T>): Promise<T | null> {
    const stage = this.#stage;
    await stage.sleep(stage.prng.between(1, 20));
    const { service, process, name } = stage.prng.pick(stage.nodes);
    if (service === null || !process?.alive || !process.awake) return null;
    const logs = service.open(ADMIN);
    stage.counters.operations++;
    try {
      const result = await Promise.race([work(logs), stage.sleep(CALL_MS_MAX).then(() => null)]);
      return process.alive ? result : null;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      stage.say(`a request to ${name} fails with ${error.code}: ${error.message}`);
      stage.counters.ended('request', error.status);
      this.history.check(
        error.retriable || EXPECTED_ERRORS.includes(error.status),
        'answers',
        `${error.code}: ${error.message}`,
      );
      return null;
    } finally {
      process.later(1, () => logs.end());
    }
  }
}

// A node with forwards on a simulated disk and clock, and upstreams that a test can script.
import { ENGINE } from '../../../src/features/forwards/engine.ts';
import { Forwards } from '../../../src/features/forwards/forwards.ts';
import { FORWARD_DEFAULTS } from '../../../src/features/forwards/settings.ts';
import { SERVER_IDENTITY } from '../../../src/serve/permissions/policy.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { splitDeadHeaders } from '../../../src/wire/dead-letter.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { From } from '../../../src/wire/ops.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { walkBatches } from '../../../src/client/batches.ts';
import { World } from '../../replica/support.ts';

export const ADMIN = { name: 'admin', mechanism: 'local', admin: true };

export function forwardTo(upstream, changes = {}) {
  const names = { name: 'out', log: 'orders', target: 'test://up', deadLetterLog: 'orders.dead' };
  return { settings: { ...FORWARD_DEFAULTS, ...names, ...changes }, upstream };
}

export const numbered = (from, to, prefix = 'r') =>
  Array.from({ length: to - from }, (_, i) => prefix + (from + i));

/** A node, and the typed service of an administrator. */
export class Site {
  world;
  /** Whose work must go on while this one is waited for. */
  neighbors = [];

  get logs() {
    return this.world.service.open(SERVER_IDENTITY);
  }

  async settle() {
    for (let before = -1; before !== this.#operations;) {
      before = this.#operations;
      for (const site of [this, ...this.neighbors, this]) await site.world.settle();
    }
  }

  get #operations() {
    return [this, ...this.neighbors].reduce((sum, { world }) => sum + world.disk.operationCount, 0);
  }

  async advance(ms, stepMs = 500) {
    for (let left = ms; left > 0; left -= stepMs) {
      await this.world.advance(Math.min(left, stepMs));
      await this.settle();
    }
  }

  /** Lets time pass until `work` is done. */
  async run(work) {
    let isDone = false;
    work.catch(() => {}).then(() => (isDone = true));
    await this.settle();
    for (let steps = 0; !isDone && steps < 1000; steps++) await this.advance(100);
    if (!isDone) throw new Error('it was not done in 100 simulated seconds');
    return work;
  }

  /** Resolves with the error that `work` must end with. */
  refusal(work) {
    return this.run(work).then(
      () => Promise.reject(new Error('it was not refused')),
      (error) => error,
    );
  }

  produceBatch(batch, log = 'orders') {
    return this.run(this.logs.append({ log }, { batch, note: NO_NOTE, expectedOffset: NONE }));
  }

  produce(values, log = 'orders') {
    return this.produceBatch(buildBatch(values.map((value) => ({ value }))), log);
  }

  async records(log = 'orders') {
    const records = [];
    for (let start = { from: From.EARLIEST }; ;) {
      const read = await this.run(this.logs.read({ log }, start, { maxBytes: 2 ** 22, waitMs: 0 }));
      if (read.batches.length === 0) return records;
      const bytes = Buffer.concat(read.batches);
      const walk = walkBatches(bytes, 0, bytes.length, read.startOffset);
      for (const span of walk.spans) for (const record of await span.records()) records.push(record);
      start = { from: From.OFFSET, value: walk.nextOffset };
    }
  }

  async values(log = 'orders') {
    return (await this.records(log)).map(({ value }) => String(value));
  }

  async trim(offset) {
    await (await this.world.connect()).trim('orders', offset);
    await this.advance(100);
  }
}

export class Edge extends Site {
  forwards;
  #configured;

  static async start(configured, options = {}, prepare = async (_edge) => {}) {
    const edge = new Edge();
    edge.world = await World.start(options);
    await prepare(edge);
    await edge.#begin(configured);
    return edge;
  }

  async #begin(configured) {
    const { node, service } = this.world;
    this.#configured = configured;
    this.neighbors = configured.flatMap(({ upstream }) => upstream.site ?? []);
    this.forwards = new Forwards({ node, service, forwards: configured, engine: ENGINE, random: () => 0 });
    await this.run(this.forwards.begin());
    await this.advance(1000);
  }

  /** The process is killed, and another one starts on its disk. */
  async crash(configured = this.#configured, prepare = (_world) => {}, config = {}) {
    this.forwards.stop();
    this.world = await this.world.crash({}, config);
    prepare(this.world);
    await this.#begin(configured);
  }

  status(name = 'out') {
    return this.run(this.forwards.status(ADMIN, name));
  }

  async figures(...names) {
    const status = await this.status();
    return Object.fromEntries(names.map((name) => [name, status[name]]));
  }

  async deadLetters() {
    const letters = await this.records('orders.dead');
    return letters.map(({ value, headers }) => ({
      value: value && String(value),
      ...splitDeadHeaders(headers).facts,
    }));
  }
}

/** An HTTP upstream. `answer` returns a status, a whole answer, or a promise of either; or it throws. */
export class Endpoint {
  kind = 'http';
  /** The values of each request. */
  requests = [];
  deliveries = [];
  answer = (_values) => 200;

  joinsWith() {
    return () => true;
  }

  keyOf({ key, keySeed, records }) {
    return key ?? `${keySeed} ${records.map(({ offset, appendTime }) => `${offset}@${appendTime}`)}`;
  }

  async send(delivery) {
    const values = delivery.records.map(({ value }) => String(value));
    this.deliveries.push(delivery);
    this.requests.push(values);
    const answer = await this.answer(values);
    return { retryAfterMs: 0, text: '', ...(typeof answer === 'number' ? { status: answer } : answer) };
  }

  /** From now on requests wait. Returns the functions that answer them, by their first value. */
  hold() {
    const held = new Map();
    this.answer = ([first]) => new Promise((resolve) => held.set(first, resolve));
    return held;
  }

  close() {}
}

/** Another node as a sidelog upstream, without sockets. */
export class Hub extends Site {
  kind = 'sidelog';
  isDown = false;
  /** Appends are carried out, and their answers are lost. */
  losesAnswers = false;
  appends = [];

  static async start(options = {}) {
    const hub = new Hub();
    hub.world = await World.start({ seed: 99, ...options });
    await hub.run(hub.logs.create('orders', DEFAULT_SETTINGS));
    return hub;
  }

  get site() {
    return this;
  }

  async identify() {
    if (this.isDown) throw new Error('connection refused');
    return (await this.logs.state({ log: 'orders' })).logUid.toString('hex');
  }

  async cursor(origin) {
    const none = Buffer.alloc(0);
    const { cursor, check } = await this.#send({
      origin,
      expected: NONE,
      next: NONE,
      check: none,
      batch: none,
    });
    return cursor === NONE ? null : { next: cursor, check };
  }

  async append(request) {
    try {
      await this.#send({ ...request, expected: request.expected ?? NONE });
    } catch (error) {
      if (error.status === ErrorCode.CURSOR_MISMATCH) return { outcome: 'mismatch', cursor: null };
      const isRefused = [ErrorCode.BATCH_TOO_LARGE, ErrorCode.UNSUPPORTED_COMPRESSION].includes(error.status);
      if (isRefused) return { outcome: 'refused', reason: error.code };
      throw error;
    }
    this.appends.push(request);
    if (!this.losesAnswers) return { outcome: 'appended' };
    this.isDown = true;
    throw new Error('connection reset');
  }

  #send(request) {
    if (this.isDown) return Promise.reject(new Error('connection refused'));
    return this.logs.appendOrigin({ log: 'orders' }, request);
  }

  mend() {
    this.isDown = false;
    this.losesAnswers = false;
  }

  close() {}
}

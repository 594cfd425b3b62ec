// Several processes append concurrently to several logs. The logs must then agree with what each call has reported.
import type { Prng } from '../../engine/prng.ts';
import { parseBatches, recordValues } from '../../wire/batch.ts';
import { FEATURE_BITS } from '../../wire/layouts.ts';
import type { Answer } from '../adapter.ts';
import { beginAt } from '../cases/reading.ts';
import { unlessSkipped } from '../context.ts';
import { pendingOf } from '../server/keys.ts';
import type { ClientProcess } from './process.ts';
import type { Content, StoredRecord } from './records.ts';
import { appendedRecords, FIRST_OFFSETS, labelOf, randomContent } from './records.ts';
import type { SeededRun } from './run.ts';
import { isTemporary } from './run.ts';

const LOGS = ['orders', 'orders.eu'];
/** The last two overflow 31 and 32 bits. */
const DELAYS_MS = [250, 61_500, 2 ** 31 + 500, 2 ** 32 + 500];
const AFTER = 1;
const ROUNDS = 7;
const LONE_APPENDS = 12;
const BATCH_SIZE_MAX = 64 << 10;
/** The errors that a client gets when another client uses its generated key or producer name. */
const COLLISIONS = ['IDEMPOTENCY_KEY_REUSED', 'PRODUCER_FENCED'];

/** One record that the application wants to store. It has several calls only if it has an idempotency key. */
interface Append {
  readonly log: string;
  readonly content: Content;
  readonly answers: Answer[];
}

const isAcknowledged = ({ answers }: Append): boolean => answers.some(({ error }) => error === undefined);
const mayBeStored = (append: Append): boolean =>
  isAcknowledged(append) || append.answers.some(({ error }) => error?.outcome_unknown === true);

class AppendScenario {
  readonly #run: SeededRun;
  readonly #appends: Append[] = [];
  readonly #processes: ClientProcess[] = [];
  readonly #hasKeys: boolean;

  constructor(run: SeededRun) {
    this.#run = run;
    this.#hasKeys = run.random.below(5) > 0;
    run.server.hello.max_batch = BATCH_SIZE_MAX;
    if (!this.#hasKeys) run.server.hello.features = FEATURE_BITS['prev-term'];
    for (const log of LOGS) beginAt(run.t, run.random.pick(FIRST_OFFSETS), log);
  }

  async run(): Promise<void> {
    const { random, faults } = this.#run;
    // The processes start together, so keys that come from a clock collide.
    this.#processes.push(...(await Promise.all([this.#run.startProcess(), this.#run.startProcess()])));
    for (let round = 0; round < ROUNDS; round++) {
      faults.allow(round === 0 ? 0 : random.between(2, 5));
      faults.allowsPermanent = round > 1 && random.below(2) === 0;
      const calls = Array.from({ length: random.pick([1, 3, 6, 16]) }, (_, i) =>
        this.#step(`r${round}-${i}`),
      );
      if (round === 0 && this.#hasKeys)
        calls.push(...this.#processes.map((one) => this.#schedule(one, LOGS[0]!, 'twin')));
      await Promise.all([...calls, this.#appendTwins(`twin${round}`)]);
      if (random.below(4) === 0) this.#run.cut();
    }
    for (const label of ['alone0', 'alone1']) await this.#appendAlone(label);
    faults.allow(0);
    for (const [i, process] of this.#processes.entries()) await this.#checkRecovered(process, `last${i}`);
    faults.applyLateRequests();
    for (const log of LOGS.flatMap((name) => [name, pendingOf(name)])) this.#checkLog(log);
  }

  async #step(label: string): Promise<void> {
    const random = this.#run.fork(label);
    const [process, log] = [random.pick(this.#processes), random.pick(LOGS)];
    const kind = random.pick(['plain', 'plain', 'plain', 'plain', 'keyed', 'keyed', 'scheduled', 'large']);
    if (kind === 'keyed' && this.#hasKeys) await this.#appendWithKey(random, log, label);
    else if (kind === 'scheduled' && this.#hasKeys) await this.#schedule(process, log, label);
    else if (kind === 'large') {
      const size = random.pick([BATCH_SIZE_MAX - 2_000, BATCH_SIZE_MAX + 1]);
      await this.#append(process, this.#add(log, randomContent(random, label, size)));
    } else await this.#append(process, this.#add(log, randomContent(random, label)));
  }

  /** A library may have a shortcut for a lone caller. Faults and a second caller then interrupt that caller. */
  async #appendAlone(label: string): Promise<void> {
    const random = this.#run.fork(label);
    const process = random.pick(this.#processes);
    const append = (name: string): Promise<Answer> =>
      this.#append(process, this.#add(LOGS[0]!, randomContent(random, `${label}-${name}`)));
    this.#run.faults.allow(0);
    for (let i = 0; i < LONE_APPENDS; i++) await append(`${i}`);
    this.#run.faults.allow(2);
    for (let i = 0; i < 3; i++) await append(`faulty${i}`);
    await Promise.all([append('first'), append('second')]);
  }

  /** Equal records of two processes are two records. */
  async #appendTwins(label: string): Promise<void> {
    const content = { value: label, key: null, headers: [] };
    await Promise.all(this.#processes.map((process) => this.#append(process, this.#add(LOGS[0]!, content))));
  }

  /** The application repeats the call, possibly in another process. */
  async #appendWithKey(random: Prng, log: string, label: string): Promise<void> {
    const append = this.#add(log, randomContent(random, label));
    // The keys differ only after a long prefix.
    const fields = { idempotency_key: `${'clé-'.repeat(10)}${label}` };
    for (let left = random.between(1, 3); left > 0; left--) {
      await this.#append(random.pick(this.#processes), append, fields);
    }
  }

  async #schedule(process: ClientProcess, log: string, value: string): Promise<void> {
    const append = this.#add(pendingOf(log), { value, key: null, headers: [] });
    const delayMs = this.#run.fork(`delay ${value}`).pick(DELAYS_MS);
    const calledMs = Date.now();
    await this.#record(append, () =>
      this.#run.tryCall(process, 'schedule', { log, value, after_ms: delayMs }),
    );
    for (const { fields } of this.#run.server.requestsOf(['SCHEDULE'])) {
      if (String(recordValues(parseBatches(fields['batch'] as Buffer)[0]!)[0]) !== value) continue;
      const sentMs = Number(fields['time']) - (((fields['flags'] as number) & AFTER) === 0 ? calledMs : 0);
      const marginMs = (fields['flags'] as number) & AFTER ? 1 : this.#run.limitMs;
      const isRight = Math.abs(sentMs - delayMs) <= marginMs;
      this.#run.check(isRight, 'CLIENT-64', `the delay of ${value}`, `${delayMs} ms`, sentMs);
    }
  }

  #add(log: string, content: Content): Append {
    this.#appends.push({ log, content, answers: [] });
    return this.#appends.at(-1)!;
  }

  async #append(process: ClientProcess, append: Append, optional?: object): Promise<Answer> {
    const { value, key, headers } = append.content;
    const fields = {
      log: append.log,
      ...optional,
      value,
      key: key ?? undefined,
      ...(headers[0] && { headers }),
    };
    const answer = await this.#record(append, () => this.#run.tryCall(process, 'append', fields));
    return optional === undefined ? unlessSkipped(answer) : answer;
  }

  async #record(append: Append, call: () => Promise<Answer>): Promise<Answer> {
    const run = this.#run;
    const permanentBefore = run.faults.permanentCount;
    const answer = await call();
    if (answer.skip !== undefined) return answer;
    append.answers.push(answer);
    const what = `the outcome of the append of ${labelOf(append.content.value)}`;
    run.check(!COLLISIONS.includes(answer.error?.code ?? ''), 'CLIENT-65', what, 'success', answer.error);
    const isTooLarge = append.content.value!.length > BATCH_SIZE_MAX;
    if (!isTemporary(answer) && !isTooLarge && run.faults.permanentCount === permanentBefore) {
      run.checkSuccess(answer, 'append');
    }
    return answer;
  }

  async #checkRecovered(process: ClientProcess, label: string): Promise<void> {
    for (const log of LOGS) {
      const content = { value: label, key: null, headers: [] };
      await this.#run.retrying(() => this.#append(process, this.#add(log, content)));
    }
  }

  #checkLog(log: string): void {
    const run = this.#run;
    const records = appendedRecords(run.server, log);
    const appends = this.#appends.filter((append) => append.log === log);
    const values = new Set([...records, ...appends.map(({ content }) => content)].map(({ value }) => value));
    for (const value of values) {
      const calls = appends.filter(({ content }) => content.value === value);
      const copies = records.filter((record) => record.value === value);
      const what = `the number of records ${labelOf(value)} in ${log}`;
      const [least, most] = [calls.filter(isAcknowledged).length, calls.filter(mayBeStored).length];
      run.check(copies.length <= calls.length, 'CLIENT-64', what, `at most ${calls.length}`, copies.length);
      run.check(copies.length >= least, 'CLIENT-1', what, `${least}, which were acknowledged`, copies.length);
      run.check(
        copies.length <= most,
        'CLIENT-2',
        what,
        `${most}, as an error had no outcome_unknown`,
        copies.length,
      );
      if (LOGS.includes(log)) this.#checkOffsets(calls, copies);
    }
  }

  #checkOffsets(calls: readonly Append[], copies: readonly StoredRecord[]): void {
    const unclaimed = new Map(copies.map((record) => [record.offset, record]));
    for (const { content, answers } of calls.filter(isAcknowledged)) {
      const offsets = new Set(answers.filter(({ error }) => error === undefined).map(({ offset }) => offset));
      const [offset] = offsets;
      const label = labelOf(content.value);
      const isRight = offsets.size === 1 && unclaimed.has(offset!);
      this.#run.check(isRight, 'CLIENT-64', `the offset of ${label}`, [...unclaimed.keys()].join(' or '), [
        ...offsets,
      ]);
      const { key, headers } = unclaimed.get(offset!)!;
      this.#run.equal(
        [key, headers],
        [content.key, content.headers],
        'CLIENT-64',
        `the key and headers of ${label}`,
      );
      unclaimed.delete(offset!);
    }
  }
}

export const runAppends = (run: SeededRun): Promise<void> => new AppendScenario(run).run();

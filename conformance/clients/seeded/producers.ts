// Named producers in two processes write to two logs, are forgotten by their log, and take over each other's names.
// Each value must be stored at most once and in order, and every acknowledged value must be stored.
import type { Answer } from '../adapter.ts';
import type { ClientProcess } from './process.ts';
import { appendedRecords, labelOf, randomValue } from './records.ts';
import type { SeededRun } from './run.ts';
import { isTemporary } from './run.ts';

const LOGS = ['orders', 'payments'];
const ROUNDS = 7;

interface Producer {
  readonly name: string;
  readonly log: string;
  owner: ClientProcess;
  /** The values of all its calls, in order. */
  readonly values: string[];
  readonly calls: { readonly values: readonly string[]; readonly answer: Answer }[];
  /** A producer may end after an error, so the run does not use it again. */
  hasFailed: boolean;
  wasTakenOver: boolean;
  isRegistered: boolean;
}

class ProducerScenario {
  readonly #run: SeededRun;
  readonly #producers: Producer[] = [];
  readonly #processes: ClientProcess[] = [];

  constructor(run: SeededRun) {
    this.#run = run;
  }

  async run(): Promise<void> {
    const { random, faults } = this.#run;
    this.#processes.push(...(await Promise.all([this.#run.startProcess(), this.#run.startProcess()])));
    const active = [0, 1, 2].map((slot) => this.#create(slot));
    for (let round = 0; round < ROUNDS; round++) {
      faults.allow(random.between(2, 5));
      faults.allowsPermanent = random.below(4) === 0;
      await Promise.all(active.map((producer) => this.#produce(producer, random.pick([1, 1, 4, 9]))));
      const [chosen, event] = [random.pick(active), random.below(5)];
      if (event === 0) this.#run.cut();
      else if (event === 1 && !chosen.hasFailed) this.#forget(chosen);
      else if (event === 2 && !chosen.hasFailed && !chosen.wasTakenOver) await this.#takeOver(chosen);
      for (const [slot, { hasFailed }] of active.entries()) if (hasFailed) active[slot] = this.#create(slot);
    }
    faults.allow(0);
    for (const slot of [0, 2]) await this.#run.retrying(() => this.#produce(this.#create(slot), 2));
    faults.applyLateRequests();
    for (const producer of this.#producers) this.#check(producer);
  }

  /** Slots 0 and 1 share a process, and slots 0 and 2 share a log. */
  #create(slot: number): Producer {
    const [name, log, owner] = [`p${this.#producers.length}`, LOGS[slot % 2]!, this.#processes[slot >> 1]!];
    const flags = { hasFailed: false, wasTakenOver: false, isRegistered: false };
    this.#producers.push({ name, log, owner, values: [], calls: [], ...flags });
    return this.#producers.at(-1)!;
  }

  async #produce(producer: Producer, count: number): Promise<Answer> {
    const run = this.#run;
    const { name, log, owner } = producer;
    const values = Array.from({ length: count }, (_, i) => `${name}-${producer.values.length + i}`).map(
      (label) => randomValue(run.fork(label), label, run.fork(label).pick([0, 0, 300])),
    );
    producer.values.push(...values);
    const permanentBefore = run.faults.permanentCount;
    const answer = await run.call(owner, 'produce', { log, name, values });
    producer.calls.push({ values, answer });
    producer.hasFailed = answer.error !== undefined;
    // A registered producer can resend every batch, unless its log has forgotten it.
    const mayGiveUp = isTemporary(answer) && !producer.isRegistered;
    if (!mayGiveUp && run.faults.permanentCount === permanentBefore) run.checkSuccess(answer, 'produce');
    producer.isRegistered = true;
    const what = `the outcome of ${name}, which no other producer has replaced`;
    run.check(answer.error?.code !== 'PRODUCER_FENCED', 'CLIENT-50', what, 'success', answer.error);
    return answer;
  }

  #forget(producer: Producer): void {
    const { name, log } = producer;
    producer.isRegistered = false;
    this.#run.note(`${log} forgets the producer ${name}`);
    this.#run.server.store.log(log).producers.delete(name);
  }

  /** The other process registers the name. The former owner must then fail, and leave its successor alone. */
  async #takeOver(producer: Producer): Promise<void> {
    const { name, log, owner: former } = producer;
    producer.owner = this.#processes.find((process) => process !== former)!;
    producer.wasTakenOver = true;
    producer.isRegistered = false;
    if ((await this.#produce(producer, 2)).error !== undefined) return;
    const answer = await this.#run.call(former, 'produce', { log, name, values: [`fenced-${name}`] });
    const what = `the outcome of ${name} in the process that has lost this name`;
    this.#run.check(answer.error !== undefined, 'CLIENT-50', what, 'an error', 'success');
  }

  #check({ name, log, values, calls }: Producer): void {
    const run = this.#run;
    const stored = appendedRecords(run.server, log)
      .map(({ value }) => value!)
      .filter((value) => value?.startsWith(`${name}-`));
    const ordered = values.filter((value) => stored.includes(value));
    run.equal(stored.map(labelOf), ordered.map(labelOf), 'CLIENT-51', `the records of ${name} in ${log}`);
    for (const { values: sent, answer } of calls) {
      const missing = sent.filter((value) => !stored.includes(value)).map(labelOf);
      if (answer.error === undefined)
        run.equal(missing, [], 'CLIENT-1', 'the acknowledged records that are missing');
      else if (missing.length === 0) {
        const what = `the error of a call that has stored ${sent.map(labelOf).join(', ')}`;
        run.check(answer.error.outcome_unknown === true, 'CLIENT-2', what, 'outcome_unknown', answer.error);
      }
    }
  }
}

export const runProducers = (run: SeededRun): Promise<void> => new ProducerScenario(run).run();

// Processes take turns at stored positions. They fail, crash, overtake each other and meet rollbacks.
// A position must never pass an unprocessed record or move back, and each reader must start at the stored position.
import type { Answer, JobEvent } from '../adapter.ts';
import { ModelLog } from './log.ts';
import type { ClientProcess } from './process.ts';
import { labelOf } from './records.ts';
import type { SeededRun } from './run.ts';
import { isTemporary } from './run.ts';

const ROUNDS = 9;
/** Both logs use this name, and their positions are independent. */
const NAME = 'billing';

/** A log, and what the application has done with its records. */
class TrackedPosition {
  readonly log: ModelLog;
  /** The labels of the records that the application has processed. */
  readonly processed = new Set<string>();
  /** The command `read` is running, which processes records without reporting each. */
  isBeingRead = false;
  hasRolledBack = false;
  readonly #run: SeededRun;
  #highest: number;

  constructor(run: SeededRun, name: string) {
    this.#run = run;
    this.log = new ModelLog(run, name, run.random.below(3) > 0);
    this.#highest = this.log.firstOffset;
    this.log.stored.positions.set(NAME, BigInt(this.#highest));
    run.always(() => this.#check());
  }

  get offset(): number {
    return Number(this.log.stored.positions.get(NAME));
  }

  /** The offset of the first record that is not processed. */
  get frontier(): number {
    return this.log.records.find(({ value }) => !this.processed.has(labelOf(value)))?.offset ?? this.log.end;
  }

  rollBack(offset: number): void {
    this.log.rollBack(offset);
    this.#highest = this.offset;
    this.hasRolledBack = true;
    for (let i = 0; i < 3; i++) this.log.append({ paddingSize: 0 });
  }

  #check(): void {
    const { offset } = this;
    const what = `the position in ${this.log.name}`;
    const most = this.isBeingRead ? this.log.end : this.frontier;
    const req = this.hasRolledBack ? 'CLIENT-60' : 'CLIENT-38';
    this.#run.check(offset <= most, req, what, `at most ${most}, the first unprocessed record`, offset);
    this.#run.check(
      offset >= this.#highest,
      'CLIENT-39',
      what,
      `at least ${this.#highest}, as before`,
      offset,
    );
    this.#highest = offset;
  }
}

class PositionScenario {
  readonly #run: SeededRun;
  readonly #processes: ClientProcess[] = [];
  #hasConsume = true;
  #mayKill = true;

  constructor(run: SeededRun) {
    this.#run = run;
  }

  async run(): Promise<void> {
    const { random, faults } = this.#run;
    const positions = ['invoices', 'refunds'].map((name) => new TrackedPosition(this.#run, name));
    this.#processes.push(...(await Promise.all([this.#run.startProcess(), this.#run.startProcess()])));
    for (let round = 0; round < ROUNDS; round++) {
      const [position, process] = [random.pick(positions), random.pick(this.#processes)];
      for (let left = random.between(1, 3); left > 0; left--) {
        if (random.below(4) === 0) position.log.beginTerm();
        position.log.append({ paddingSize: 0 });
      }
      faults.allow(random.between(1, 4));
      if (random.below(3) > 0 && this.#hasConsume) await this.#consume(position, process, round);
      else await this.#read(position, process);
      faults.applyLateRequests();
    }
    faults.allow(0);
    for (const position of positions) {
      await this.#run.retrying(() => this.#read(position, this.#processes[0]!));
    }
  }

  /** Reads to the end, and then stores the position. */
  async #read(position: TrackedPosition, process: ClientProcess): Promise<Answer> {
    const [run, { log }] = [this.#run, position];
    log.append({ paddingSize: 0 }); // the command needs at least one record
    const [least, most] = [position.offset, position.frontier];
    position.isBeingRead = true;
    const answer = await run.call(process, 'read', { log: log.name, position: NAME });
    // After an error, the adapter does not tell which records it has read.
    for (const { value } of log.records) position.processed.add(labelOf(value));
    position.isBeingRead = false;
    if (answer.error !== undefined) {
      this.#checkError(position, answer, least < most);
      return answer;
    }
    const first = answer.records?.[0]?.offset ?? log.end;
    run.check(
      least <= first && first <= most,
      'CLIENT-27',
      'the first offset',
      `the position, ${least}`,
      first,
    );
    const wanted = log.records.filter(({ offset }) => offset >= first).map(({ value }) => labelOf(value));
    run.equal(
      answer.records?.map(({ value }) => labelOf(value)),
      wanted,
      'CLIENT-27',
      `the records of ${log.name}`,
    );
    run.equal(position.offset, log.end, 'CLIENT-1', `the position in ${log.name} after it was stored`);
    return answer;
  }

  async #consume(position: TrackedPosition, process: ClientProcess, round: number): Promise<void> {
    const [run, { log }, { adapter }] = [this.#run, position, process];
    const random = run.fork(`consume ${round}`);
    const incident = random.pick([
      'none',
      'none',
      'failure',
      'crash',
      'rival',
      'rollback',
      'rollback',
    ] as const);
    const [least, most, end] = [position.offset, position.frontier, log.end];
    const incidentOffset = random.between(least, end - 1);
    let [seen, next, isDisturbed] = [adapter.events.length, -1, false];
    const n = adapter.send('consume', { log: log.name, position: NAME });
    for (;;) {
      const event = await run.until('the next record', () => adapter.events[seen] ?? adapter.answers.get(n));
      if (!('event' in event)) break;
      seen++;
      if (!isDisturbed) this.#checkDelivery(position, event, next === -1 ? [least, most] : [next, next]);
      next = event.offset + 1;
      if (!isDisturbed && event.offset >= incidentOffset) {
        if (incident === 'crash' && this.#mayKill) return this.#restart(process);
        isDisturbed = await this.#disturb(position, process, incident, event.offset);
      }
      const error = isDisturbed && incident === 'failure' ? 'the handler has failed' : undefined;
      if (error === undefined) position.processed.add(labelOf(event.value));
      adapter.send('finish', { offset: event.offset, error });
    }
    const answer = adapter.answers.get(n)!;
    if (answer.skip !== undefined) this.#hasConsume = false;
    else if (isDisturbed) return;
    else if (answer.error !== undefined) this.#checkError(position, answer, least < most);
    else run.check(next >= end, 'CLIENT-27', 'the end of the consumed records', String(end), next);
  }

  /** Acts while the handler has the record at `offset`. Returns false if the incident does not apply to it. */
  async #disturb(
    position: TrackedPosition,
    process: ClientProcess,
    incident: string,
    offset: number,
  ): Promise<boolean> {
    const { log } = position;
    if (incident === 'rival') {
      await this.#read(position, this.#processes.find((other) => other !== process)!);
      return true;
    }
    const startsBatch = log.stored.batches.some(({ base }) => Number(base) === offset);
    if (incident !== 'rollback' || !log.history.canRollBack || !startsBatch) return incident === 'failure';
    this.#run.faults.applyLateRequests();
    position.rollBack(offset);
    return true;
  }

  async #restart(process: ClientProcess): Promise<void> {
    this.#mayKill = false;
    await this.#run.kill(process);
    this.#processes[this.#processes.indexOf(process)] = await this.#run.startProcess();
  }

  #checkDelivery(
    { log }: TrackedPosition,
    { offset, value }: JobEvent,
    [least, most]: readonly number[],
  ): void {
    const run = this.#run;
    run.check(
      least! <= offset && offset <= most!,
      'CLIENT-27',
      "the handler's offset",
      String(least),
      offset,
    );
    const wanted = log.records.find((record) => record.offset === offset)?.value;
    run.equal(value, wanted, 'CLIENT-27', `the value at ${offset}`);
  }

  /** `mayMove`: an earlier reader has not stored all its progress, and may have done so during this call. */
  #checkError(position: TrackedPosition, answer: Answer, mayMove: boolean): void {
    const code = answer.error?.code;
    if (code === 'POSITION_MISMATCH') {
      const what = 'the outcome of the only reader of a position';
      this.#run.check(mayMove, 'CLIENT-40', what, 'no POSITION_MISMATCH', answer.error);
    } else if (!isTemporary(answer) && !(code === 'LOG_CHANGED' && position.hasRolledBack)) {
      this.#run.checkSuccess(answer, 'a read from a position');
    }
  }
}

export const runPositions = (run: SeededRun): Promise<void> => new PositionScenario(run).run();

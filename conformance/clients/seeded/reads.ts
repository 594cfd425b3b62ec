// One client reads several logs at once, while they grow, change their term, and finally may lose records.
// A read must deliver one history of its log without a gap, or report why it cannot.
import { isDeepStrictEqual } from 'node:util';
import { show } from '../../engine/failure.ts';
import type { Prng } from '../../engine/prng.ts';
import type { Answer } from '../adapter.ts';
import { Violation } from '../case.ts';
import { openReads, READS } from '../cases/reading.ts';
import { TLV_PREV_TERM } from '../server/history.ts';
import type { ScriptedRead } from '../server/read.ts';
import type { Request } from '../server/request.ts';
import { ModelLog } from './log.ts';
import type { ClientProcess } from './process.ts';
import type { StoredRecord } from './records.ts';
import { labelOf, normalized } from './records.ts';
import type { SeededRun } from './run.ts';
import { isRetriable } from './run.ts';

const LOGS_AT_ONCE = 4;
/** A follower waits for this many records, which is more than a log has before its last event. */
const FOLLOWED_COUNT = 40;
/** More than the usual `max_bytes` of a FETCH. */
const LARGE_VALUE_SIZE = 1_100_000;

const EVENTS = [
  'records',
  'records',
  'corrupt batch',
  'new term',
  'empty poll',
  'empty poll',
  'cut',
  'error',
] as const;
/** What can happen to a log last, and how a reader must then be told. */
const ENDINGS = {
  growth: { req: 'CLIENT-27', codes: [] },
  rollback: { req: 'CLIENT-36', codes: ['LOG_CHANGED', 'OFFSET_OUT_OF_RANGE'] },
  replacement: { req: 'LOG-11', codes: ['LOG_CHANGED'] },
  trim: { req: 'CLIENT-33', codes: ['OFFSET_OUT_OF_RANGE'] },
} as const satisfies Record<string, { req: string; codes: readonly string[] }>;
type Ending = keyof typeof ENDINGS;
type LogEvent = (typeof EVENTS)[number];

interface Plan {
  readonly ending: Ending;
  /** The event directly before the ending. Null for a read to the end, instead of a follower. */
  readonly lastEvent: LogEvent | null;
}

/** The reads of one log. */
class LogReads {
  readonly #run: SeededRun;
  readonly #process: ClientProcess;
  readonly #random: Prng;
  readonly #log: ModelLog;
  readonly #ending: Ending;
  readonly #lastEvent: LogEvent | null;
  /** The library resumes a follower by itself, so it must do so after every temporary failure. */
  readonly #resumes: boolean;
  /** The log's records before its ending. Null until then. */
  #earlierRecords: readonly StoredRecord[] | null = null;
  /** A follower has sent the term of a record that a rollback has since removed. */
  #knewLostTerm = false;
  /** A read to the end may stop here, because the log was this short after a rollback. */
  #rolledBackTo = Infinity;
  #callCount = 0;
  #hasFinished = false;

  constructor(run: SeededRun, process: ClientProcess, name: string, plan: Plan, resumes: boolean) {
    this.#run = run;
    this.#process = process;
    this.#random = run.fork(`reads ${name}`);
    this.#ending = plan.ending;
    this.#lastEvent = plan.lastEvent;
    this.#resumes = resumes;
    this.#log = new ModelLog(run, name, this.#ending === 'rollback' || this.#random.below(2) === 0);
  }

  run(): Promise<unknown> {
    return this.#lastEvent === null ? this.#readToEnd() : this.#follow(this.#lastEvent);
  }

  /** Finds out whether the library resumes a follower after a lost connection, or leaves that to its caller. */
  async resumesAfterCut(): Promise<boolean> {
    this.#log.append();
    const change = async (): Promise<void> => {
      await this.#waitForReader();
      this.#run.cut();
      await this.#end();
    };
    await Promise.all([this.#read(this.#log.firstOffset, FOLLOWED_COUNT), change()]);
    return this.#callCount === 1;
  }

  /** A batch that is larger than a page must not stop a reader. */
  async readLargeBatch(): Promise<void> {
    for (const paddingSize of [0, LARGE_VALUE_SIZE, 0]) this.#log.append({ count: 1, paddingSize });
    await this.#read(this.#log.firstOffset, this.#random.pick([3, undefined]));
  }

  #follow(lastEvent: LogEvent): Promise<unknown> {
    const [log, random] = [this.#log, this.#random];
    for (let left = random.between(1, 3); left > 0; left--) log.append();
    const starts = Array.from({ length: random.pick([1, 1, 2]) }, () =>
      random.between(log.firstOffset, log.end),
    );
    const change = async (): Promise<void> => {
      await this.#waitForReader();
      for (let left = random.between(0, 3); left > 0; left--) {
        this.#cause(random.pick(EVENTS));
        if (random.below(3) > 0) await this.#waitForReader();
      }
      await this.#waitForReader();
      this.#cause(lastEvent);
      if (random.below(8) > 0) await this.#waitForReader();
      await this.#end();
    };
    return Promise.all([...starts.map((from) => this.#read(from, FOLLOWED_COUNT)), change()]);
  }

  #readToEnd(): Promise<unknown> {
    const [log, random] = [this.#log, this.#random];
    log.append();
    for (let left = random.between(3, 7); left > 0; left--) {
      this.#cause(random.pick(['records', 'records', 'records', 'new term', 'corrupt batch']));
    }
    const from = random.between(log.firstOffset, log.firstOffset + 1);
    const pages = random.between(1, 4);
    const change = async (): Promise<void> => {
      const isDue = (): boolean => this.#requests().filter(({ answer }) => answer !== null).length >= pages;
      await this.#run.until('the end of a read', () => this.#hasFinished || isDue());
      await this.#end();
    };
    return Promise.all([this.#read(from, undefined), change()]);
  }

  #requests(): Request[] {
    return this.#run.server.requestsOf(READS).filter(({ fields }) => fields['log'] === this.#log.name);
  }

  #waitingReads(): ScriptedRead[] {
    return openReads(this.#run.t).filter((read) => read.waitsAtEndOf(this.#log.stored));
  }

  /** Waits until a reader is at the log's end. It may poll instead of waiting there. */
  async #waitForReader(): Promise<void> {
    const before = this.#requests().length;
    const polls = ({ fields }: Request): boolean =>
      fields['value'] === this.#log.stored.end && fields['max_wait_ms'] === 0;
    const isAtEnd = (): boolean =>
      this.#waitingReads().length > 0 || this.#requests().slice(before).filter(polls).length > 2;
    await this.#run.until(`a read at the end of ${this.#log.name}`, () => this.#hasFinished || isAtEnd());
  }

  #cause(event: LogEvent): void {
    if (event === 'new term' || (event === 'corrupt batch' && this.#random.below(2) === 0))
      this.#log.beginTerm();
    if (event === 'records' || event === 'new term') this.#log.append();
    else if (event === 'corrupt batch') this.#log.append({ isCorrupt: true });
    else if (event === 'cut') this.#run.cut();
    else {
      const code = this.#random.pick(['NOT_LEADER', 'NO_LEADER', 'LEADERSHIP_LOST', 'SHUTTING_DOWN']);
      this.#run.note(
        `the waiting reads of ${this.#log.name} get ${event === 'error' ? code : 'an empty response'}`,
      );
      for (const read of this.#waitingReads()) {
        if (event === 'error') read.end(code);
        else read.sendEmpty();
      }
    }
  }

  async #end(): Promise<void> {
    const log = this.#log;
    this.#earlierRecords = log.records;
    if (this.#ending === 'replacement') log.replace();
    else if (this.#ending === 'trim') log.trimAhead();
    else if (this.#ending === 'rollback') {
      const { base } = this.#random.pick(log.stored.batches.slice(-2));
      const knewTerm = (request: Request): boolean =>
        request.tlv(TLV_PREV_TERM) !== undefined && (request.fields['value'] as bigint) > base;
      this.#knewLostTerm = this.#callCount === 1 && this.#requests().some(knewTerm);
      this.#rolledBackTo = Number(base);
      log.rollBack(Number(base));
      // The reader may return while the log is still shorter than its offset.
      if (this.#random.below(3) === 0) await this.#run.t.journal.within(60, () => this.#hasFinished);
    }
    for (let i = 0; i < 6; i++) log.append({ count: 10, paddingSize: 0 });
  }

  async #read(from: number, count: number | undefined): Promise<void> {
    const endBefore = this.#log.end;
    const answer = await this.#run.retrying(async () => {
      this.#callCount++;
      const attempt = await this.#run.call(this.#process, 'read', { log: this.#log.name, from, count });
      this.#checkRecords(attempt, from, count, endBefore);
      const hasGivenUp = this.#resumes && count !== undefined && isRetriable(attempt);
      this.#run.check(
        !hasGivenUp,
        'CLIENT-72',
        `the follower of ${this.#log.name}`,
        'that it resumes',
        attempt.error,
      );
      return attempt;
    }, isRetriable);
    this.#hasFinished = true;
    this.#run.note(`a read of ${this.#log.name} has ended`);
    const { req, codes } = ENDINGS[this.#earlierRecords === null ? 'growth' : this.#ending];
    if (!codes.some((code) => code === answer.error?.code)) this.#run.checkSuccess(answer, 'read');
    const isMissed =
      this.#knewLostTerm && this.#callCount === 1 && count !== undefined && answer.error === undefined;
    this.#run.check(!isMissed, req, `the outcome of the read of ${this.#log.name}`, 'LOG_CHANGED', 'success');
  }

  #checkRecords(answer: Answer, from: number, count: number | undefined, endBefore: number): void {
    const { req, codes } = ENDINGS[this.#earlierRecords === null ? 'growth' : this.#ending];
    // A library may report a gap like a corrupt batch, and continue after it.
    if (codes.some((code) => answer.damage?.includes(code))) return;
    const got = (answer.records ?? []).map(normalized);
    const problems = [this.#log.records, this.#earlierRecords ?? this.#log.records].map((history) => {
      const rest = history.filter(({ offset }) => offset >= from);
      const least = answer.error
        ? 0
        : (count ?? rest.filter(({ offset }) => offset < Math.min(endBefore, this.#rolledBackTo)).length);
      const wanted = rest.slice(0, Math.max(least, got.length));
      const at = Array.from({ length: Math.max(least, got.length) }).findIndex(
        (_, i) => !isDeepStrictEqual(got[i], wanted[i]),
      );
      return { at, wanted: wanted[at] };
    });
    if (problems.some(({ at }) => at === -1)) {
      const hasGap = got.some(({ offset }, i) => offset !== from + i);
      const isReported =
        !hasGap || answer.error !== undefined || answer.damage?.includes('CORRUPT_BATCH') === true;
      this.#run.check(isReported, 'BATCH-28', 'the reported damage', 'CORRUPT_BATCH', answer.damage);
      return;
    }
    const { at, wanted } = problems[0]!;
    const what = `record ${at + 1} of the read of ${this.#log.name} from ${from}`;
    throw new Violation(req, what, describe(wanted, got[at]), describe(got[at], wanted));
  }
}

/** Shows the whole record only if it has the same offset and label as the other one. */
function describe(record: StoredRecord | undefined, other: StoredRecord | undefined): string {
  const brief = (one?: StoredRecord): string =>
    one ? `${labelOf(one.value)} at ${one.offset}` : 'the end of the read';
  return brief(record) === brief(other) ? show(record) : brief(record);
}

export async function runReads(run: SeededRun): Promise<void> {
  run.server.hello.max_batch = 2 << 20;
  const process = await run.startProcess();
  const calm: Plan = { ending: 'growth', lastEvent: null };
  const resumes = await new LogReads(run, process, 'first', calm, false).resumesAfterCut();
  // Each seed tries two thirds of the pairs of a last event and an ending.
  const plans = (Object.keys(ENDINGS) as Ending[])
    .flatMap((ending) => [null, ...new Set(EVENTS)].map((lastEvent): Plan => ({ ending, lastEvent })))
    .filter((_, i) => (i + run.t.seed) % 3 > 0);
  while (plans.length > 0) {
    run.faults.allow(run.random.between(1, 4));
    const reads: LogReads[] = [];
    for (let left = run.random.between(1, LOGS_AT_ONCE); left > 0 && plans.length > 0; left--) {
      const [plan] = plans.splice(run.random.below(plans.length), 1);
      reads.push(new LogReads(run, process, `log${plans.length}`, plan!, resumes));
    }
    await Promise.all(reads.map((one) => one.run()));
  }
  const acceptsLargeBatch = run.server.connections.some(({ maxFrame }) => maxFrame > 2 * LARGE_VALUE_SIZE);
  if (acceptsLargeBatch && run.t.seed % 3 === 0)
    await new LogReads(run, process, 'large', calm, resumes).readLargeBatch();
}

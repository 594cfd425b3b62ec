// Stores the results of one group's jobs, and voids the results of attempts that did not finish their job.
//
// Invariant: a result that cannot be stored never fails its settlement, because the job would then run again.
import { GroupChangeType } from '../../../replica/modules/groups/group-changes.ts';
import type { Row } from '../../../replica/modules/groups/group-rows.ts';
import { GROUPS } from '../../../replica/modules/groups/groups.ts';
import type { PendingVoid } from '../../../replica/modules/groups/result-voids.ts';
import { sizeAlone } from '../../../wire/dead-letter.ts';
import type { TokenParts } from '../../../wire/groups/tokens.ts';
import { type JobResult, limitedResult, missingResult } from '../../../wire/groups/job-outcomes.ts';
import type { JobCompletion } from '../../../wire/groups/job-status.ts';
import type { RecordInput } from '../../../wire/record.ts';
import type { Dispatcher } from '../dispatcher.ts';
import type { Leader } from '../leader.ts';
import { LateResults } from './late-results.ts';
import { checkVoids } from './needed-voids.ts';
import { resultRecord, voidOf } from './result-records.ts';
import { ResultWriter } from './result-writer.ts';
import { findResultsLog } from './results-name.ts';

const VOIDS_AT_ONCE = 1_000;
const VOID_RETRY_MS = 1_000;

interface Completion extends JobResult {
  readonly token: TokenParts;
}

interface Accepted {
  readonly row: Row;
  readonly given: Completion;
  readonly completion: JobCompletion;
}

export class Results {
  readonly #leader: Leader;
  readonly #dispatcher: Dispatcher;
  readonly #writer: ResultWriter;
  /** The writes in progress, by claim. Each resolves with the claims whose results it has stored. */
  readonly #writes = new Map<number, Promise<number[]>>();
  /** The jobs of the writes in progress. */
  readonly #writing = new Set<readonly Accepted[]>();
  readonly #late: LateResults;
  /** The earliest time of the next write of voids, or Infinity during a write. */
  #voidAtMs = 0;

  constructor(leader: Leader, dispatcher: Dispatcher) {
    this.#leader = leader;
    this.#dispatcher = dispatcher;
    this.#writer = new ResultWriter(leader, dispatcher.group.name);
    this.#late = new LateResults(leader, dispatcher.group);
  }

  get hasVoids(): boolean {
    const { resultsMs, voids } = this.#dispatcher.group;
    return resultsMs > 0 && voids !== null && voids.size > 0;
  }

  /**
   * Appends the results whose tokens are valid, and resolves with the claims whose results are stored. A repeated
   * settlement joins the write in progress. Never rejects with ProtocolError.
   */
  async store(completions: readonly Completion[], mustEnd: () => boolean): Promise<Set<number>> {
    const writes = new Set<Promise<number[]>>();
    const accepted: Accepted[] = [];
    for (const given of completions) {
      const row = this.#dispatcher.schedule.rowOf(given.token);
      if (row === null) continue;
      const write = this.#writes.get(row.claim);
      if (write === undefined) accepted.push({ row, given, completion: this.#completionOf(row) });
      else writes.add(write);
    }
    if (accepted.length > 0) writes.add(this.#write(accepted, mustEnd));
    return new Set((await Promise.all(writes)).flat());
  }

  /** Starts writing the pending voids, unless a write is in progress or has just failed. */
  tick(): void {
    this.#late.prune(this.#leader.nowMs);
    const isDue = this.hasVoids && this.#leader.nowMs >= this.#voidAtMs;
    if (isDue && this.#dispatcher.letters.mayStage) void this.#writeVoids();
  }

  #write(accepted: readonly Accepted[], mustEnd: () => boolean): Promise<number[]> {
    const claims = accepted.map(({ row }) => row.claim);
    const load = async (): Promise<RecordInput[]> => {
      await this.#untilCommitted(claims);
      const records: RecordInput[] = [];
      for (const one of accepted) records.push(await this.#recordOf(one));
      return records;
    };
    const write = this.#writer.write(load, mustEnd).then((isStored) => {
      for (const claim of claims) this.#writes.delete(claim);
      this.#writing.delete(accepted);
      if (!isStored) for (const { row } of accepted) this.#late.add(row.offset);
      return isStored ? claims : [];
    });
    for (const claim of claims) this.#writes.set(claim, write);
    this.#writing.add(accepted);
    return write;
  }

  /**
   * A deposed leader can have an uncommitted claim with the same token as a claim of its successor. It must not store
   * that claim's result, because the successor does not expect such a write.
   */
  async #untilCommitted(claims: readonly number[]): Promise<void> {
    const { replica, service } = this.#leader;
    const { lastClaim } = replica.state.modules.of(GROUPS);
    if (claims.some((claim) => claim > lastClaim)) await replica.modules.committed(service.deadline());
  }

  async #writeVoids(): Promise<void> {
    const { group, letters } = this.#dispatcher;
    const { replica, service, stage } = this.#leader;
    const pending = group.voids!.oldest(VOIDS_AT_ONCE);
    let jobs: PendingVoid[] = [];
    this.#voidAtMs = Infinity;
    const isWritten = await this.#writer.write(async () => {
      // If the end of a job were not committed, the job could still succeed under the next leader.
      if (!letters.mayStage) throw this.#leader.refusal;
      await replica.modules.committed(service.deadline());
      const log = await findResultsLog(service, replica.name, group.name);
      const writing = new Set([...this.#writing].flat().map(({ row }) => row.offset));
      const mayArrive = (offset: number): boolean => writing.has(offset) || this.#late.has(offset);
      const { checked, needed } = await checkVoids(this.#leader, log, pending, mayArrive);
      jobs = checked;
      return needed.map((job) => resultRecord(job.offset, voidOf(job, group.series, replica.descriptor.uid)));
    });
    this.#voidAtMs = isWritten ? 0 : this.#leader.nowMs + VOID_RETRY_MS;
    if (!isWritten || !letters.mayStage) return;
    stage({ type: GroupChangeType.VOIDS_WRITTEN, groupId: group.id, jobs });
    this.tick();
  }

  #completionOf(row: Row): JobCompletion {
    const { context, nowMs } = this.#leader;
    const { heldMs } = this.#dispatcher.schedule.statusOf(row, nowMs);
    const wallMs = context.dueClock.nowMs();
    // During an unconfirmed clock jump, the later clock counts, so that the result cannot expire early.
    const settledAt = wallMs === null ? 0 : wallMs + Math.max(0, context.dueClock.unconfirmedJumpMs());
    const claimedAt = heldMs === null || settledAt === 0 ? 0 : Math.round(settledAt - heldMs);
    // A worker may finish a job that it has already released, which took the attempt back.
    return { attempts: Math.max(1, row.attempts), claimedAt, settledAt };
  }

  async #recordOf({ row, given, completion }: Accepted): Promise<RecordInput> {
    const { group, letters } = this.#dispatcher;
    const { context, replica } = this.#leader;
    const { appendTime } = letters.peek(row) ?? (await letters.load(row));
    const recordWith = ({ resultKind, result }: JobResult): RecordInput =>
      resultRecord(row.offset, {
        series: group.series,
        appendTime,
        logUid: replica.descriptor.uid,
        claim: given.token.claim,
        isVoid: false,
        completion,
        resultKind,
        result,
      });
    const record = recordWith(limitedResult(given));
    const { maxBatchBytes } = context;
    if (sizeAlone(record) <= maxBatchBytes) return record;
    return recordWith(missingResult(`the result does not fit --max-batch, which is ${maxBatchBytes} bytes`));
  }
}

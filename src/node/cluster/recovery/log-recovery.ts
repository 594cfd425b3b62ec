// Carries out `sidelog cluster recover` on the node that a client has asked. The plan comes from catalog/recovery.ts.
//
// Invariant: the other replicas are set aside only after the source's node has checked and repaired the source
// (source-check.ts), unless that node runs a release that cannot do so.
import {
  chooseSource,
  describeRecovery,
  planRecovery,
  type RecoveryPlan,
} from '../../../catalog/recovery.ts';
import { judgeLog } from '../../../catalog/status.ts';
import type { CatalogLog, Id } from '../../../catalog/types.ts';
import { CallError } from '../../../peers/calls.ts';
import { Topic } from '../../../peers/topics.ts';
import { ErrorCode, ignoreError, ProtocolError } from '../../../wire/errors.ts';
import { listOf, parseJson, record, text } from '../../../wire/json-shapes.ts';
import { isScheduleLog, targetOf } from '../../../wire/schedules/schedule-log.ts';
import type { ClusterParts } from '../own-catalog.ts';
import { CHECKING, SourceChecks, type SourceReport } from './source-check.ts';
import { ACTIVE_VERSION_MIN } from '../../active-version.ts';
import type { Survey } from '../survey.ts';
import { WritePauses } from './write-pauses.ts';

const RECOVER_MS = 25_000;
/** How long one request waits for the check of the source. */
const CHECK_MS = 10_000;
const ASK_MS = 2_000;
const POLL_MS = 250;
/** How long a replica may be missing from the reports, because a repair reopens it. */
const REOPEN_MS = 3_000;

const isSourceReport = record({ state: text, lines: listOf(text) });

export interface RecoveryPreview {
  /** If false, the source is still being checked, and the caller must ask again. */
  readonly isChecked: boolean;
  /** What the recovery does, or '' if the log has no plan for one. */
  readonly effect: string;
  /** What each feature would lose or repeat. */
  readonly losses: string[];
}

interface Finding {
  readonly log: CatalogLog;
  readonly plan: RecoveryPlan | null;
  readonly report: SourceReport;
  /** A replica of a log without a leader has reported neither its end nor a fault. */
  readonly isIncomplete: boolean;
}

/** Its asynchronous methods reject with ProtocolError. */
export class LogRecovery {
  readonly checks: SourceChecks;
  readonly pauses: WritePauses;
  readonly #parts: ClusterParts;
  readonly #survey: () => Promise<Survey>;

  constructor(parts: ClusterParts, survey: () => Promise<Survey>) {
    this.#parts = parts;
    this.#survey = survey;
    this.checks = new SourceChecks(parts);
    this.pauses = new WritePauses(parts);
  }

  /** Checks and repairs the best replica of a log without a leader, and changes nothing else. */
  async preview(name: string): Promise<RecoveryPreview> {
    const { plan, report } = await this.#awaitCheck(name);
    const effect = plan === null ? '' : describeRecovery(plan);
    return { isChecked: report.state === 'done', effect, losses: [...report.lines] };
  }

  /**
   * Continues a log that cannot elect a leader from its best replica. Resolves when the new log accepts records, with
   * an empty `logUid` if no replica was readable.
   */
  async recover(name: string): Promise<{ logUid: Id; effect: string }> {
    const { own, context } = this.#parts;
    const deadlineMs = context.clock.monotonicMs() + RECOVER_MS;
    let finding = await this.#awaitCheck(name);
    if (finding.plan?.hasLeader && finding.report.state === 'done') {
      await this.#pauseWrites(finding.log);
      // The leader may have changed before every node had paused.
      finding = await this.#awaitCheck(name);
    }
    const { log, plan, report } = finding;
    if (plan === null) {
      const message =
        'the log can elect a leader, or a replica has not reported its state: see sidelog cluster status';
      throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'log', message });
    }
    if (report.state !== 'done') {
      const message = `the replica on ${plan.source?.node} is still being checked and repaired: try again`;
      throw new ProtocolError(ErrorCode.OVERLOADED, { message, retryAfterMs: POLL_MS });
    }
    const newUid = context.randomBytes(16).toString('hex');
    const replicaId = plan.source?.end.replicaId ?? 0;
    const command = { kind: 'recoverLog', uid: log.uid, newUid, replicaId } as const;
    await own.ask({ ask: 'command', command }, deadlineMs);
    if (plan.source !== null) await own.until(({ logs }) => logs.get(newUid)?.phase === 'live', deadlineMs);
    else await own.until((now) => now.named(log.name)?.phase !== 'founding', deadlineMs);
    return { logUid: plan.source === null ? '' : newUid, effect: describeRecovery(plan) };
  }

  async #pauseWrites({ uid, members }: CatalogLog): Promise<void> {
    const { peers, context } = this.#parts;
    const others = members.filter(({ nodeId }) => nodeId !== context.raft.nodeId);
    try {
      await Promise.all(
        others.map(({ nodeId }) => peers.ask(nodeId, Topic.PAUSE_WRITES, Buffer.from(uid), ASK_MS)),
      );
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      const message = 'a log that has a leader can be recovered only if all its nodes respond';
      throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'log', message });
    }
    this.pauses.begin(uid);
  }

  /** Plans again at each poll, because a check can make another replica the best one, or let the log elect a leader. */
  async #awaitCheck(name: string): Promise<Finding> {
    const { own, context } = this.#parts;
    const { clock } = context;
    const deadlineMs = clock.monotonicMs() + CHECK_MS;
    await own.refresh(deadlineMs);
    if (own.catalog.activeVersion < ACTIVE_VERSION_MIN) {
      const message = `the cluster has not reached active version ${ACTIVE_VERSION_MIN}: see sidelog cluster status`;
      throw new ProtocolError(ErrorCode.NO_LEADER, { message });
    }
    for (let completeAtMs = clock.monotonicMs(); ;) {
      const finding = await this.#examine(name);
      const nowMs = clock.monotonicMs();
      if (!finding.isIncomplete) completeAtMs = nowMs;
      const isPending = finding.report.state === 'checking' && nowMs < deadlineMs;
      if (finding.isIncomplete ? nowMs >= completeAtMs + REOPEN_MS : !isPending) return finding;
      await own.until(() => clock.monotonicMs() >= nowMs + POLL_MS, Infinity);
    }
  }

  async #examine(name: string): Promise<Finding> {
    const { catalog, sight } = await this.#survey();
    const log = catalog.named(name);
    if (log === null || log === catalog.own) throw new ProtocolError(ErrorCode.LOG_NOT_FOUND);
    const judged = judgeLog(catalog, sight, log);
    const plan = planRecovery(judged);
    // A log that lacks only nodes has no plan. The command removes those nodes, and undeletes a remaining replica.
    const remaining = plan === null && judged.report === undefined ? judged.replicas : [];
    const isIncomplete = remaining.some(({ isAlive, end, found }) => isAlive && (end ?? found) === undefined);
    const source = plan?.source ?? chooseSource(remaining);
    const finding = { log, plan, isIncomplete };
    if (source === null) {
      const lines = plan === null || plan.isDeleting ? [] : effectsOfDeletion(log.name);
      return { ...finding, report: { state: 'done', lines } };
    }
    const report = await this.#poll(source.nodeId, log.uid);
    if (report.state !== 'failed') return { ...finding, report };
    const message = `the replica on ${source.node} cannot be checked: ${report.lines.join('; ')}`;
    throw new ProtocolError(ErrorCode.LOG_STOPPED, { message });
  }

  async #poll(nodeId: Id, uid: Id): Promise<SourceReport> {
    const { peers, context } = this.#parts;
    if (nodeId === context.raft.nodeId) return this.checks.poll(uid);
    const response = peers.ask(nodeId, Topic.CHECK_SOURCE, Buffer.from(uid), ASK_MS);
    const report = await response.then((bytes) => parseJson(bytes)).catch(ignoreError(CallError, null));
    return isSourceReport(report) ? (report as SourceReport) : CHECKING;
  }
}

/** The effects of a log's deletion on other logs. */
function effectsOfDeletion(name: string): string[] {
  return isScheduleLog(name) ? [`scheduled records: all pending records of ${targetOf(name)} are lost`] : [];
}

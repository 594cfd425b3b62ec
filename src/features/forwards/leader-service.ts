// Runs this node's configured forwards on the logs that it leads, and reports their status.
import { DiskError } from '../../index/disk.ts';
import type { LeaderService, LeaderTask } from '../../node/leader-work.ts';
import type { Node } from '../../node/node.ts';
import type { LogSlot } from '../../node/logs/opener.ts';
import { FORWARDS } from '../../replica/modules/forwards/forwards.ts';
import type { ForwardRow } from '../../replica/modules/forwards/forwards.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import { BacklogAges } from './status/ages.ts';
import type { Engine } from './engine.ts';
import { OrphanWarnings } from './status/orphans.ts';
import { ForwardPosition } from './position.ts';
import type { Runner, RunnerPorts } from './runner.ts';
import { leaderStatus, type QuotingStatus } from './status/status.ts';
import type { Forward } from './upstream.ts';

/** The forwards of one log, for one term. */
class LogTask implements LeaderTask {
  /** The task needs no periodic ticks: runners sleep on alarms, and a tick follows each trim. */
  readonly isIdle = true;
  readonly runners: readonly Runner[];
  readonly #ended: () => void;

  constructor(runners: readonly Runner[], ended: () => void) {
    this.runners = runners;
    this.#ended = ended;
  }

  tick(): void {
    for (const runner of this.runners) runner.tick();
  }

  stop(): void {
    for (const runner of this.runners) runner.stop();
    this.#ended();
  }
}

export class ForwardService implements LeaderService<LogTask> {
  readonly #node: Node;
  readonly #engine: Engine | null;
  readonly #ports: RunnerPorts;
  readonly #byLog = new Map<string, Forward[]>();
  readonly #tasks = new Map<LogReplica, LogTask>();
  readonly #ages = new BacklogAges();
  readonly #orphanWarnings = new OrphanWarnings();
  #isFinishing = false;

  constructor(node: Node, forwards: readonly Forward[], engine: Engine | null, ports: RunnerPorts) {
    this.#node = node;
    this.#engine = engine;
    this.#ports = ports;
    for (const forward of forwards) {
      const { log } = forward.settings;
      this.#byLog.set(log, [...this.forwardsOf(log), forward]);
    }
  }

  get logs(): string[] {
    return [...this.#byLog.keys()];
  }

  get runners(): Runner[] {
    return [...this.#tasks.values()].flatMap(({ runners }) => runners);
  }

  forwardsOf(log: string): readonly Forward[] {
    return this.#byLog.get(log) ?? [];
  }

  start(replica: LogReplica): LogTask | null {
    const forwards = this.#byLog.get(replica.name);
    if (forwards === undefined || this.#isFinishing) return null;
    replica.pin();
    const { Runner } = this.#engine!;
    const runners = forwards.map((forward) => new Runner(forward, replica, this.#ports));
    const task = new LogTask(runners, () => {
      this.#tasks.delete(replica);
      replica.unpin();
    });
    this.#tasks.set(replica, task);
    return task;
  }

  /** Logs are opened on first use, so without this a backlog might never be sent. */
  needsOpen({ name }: LogSlot): boolean {
    return this.#byLog.has(name);
  }

  watch(replica: LogReplica, slot: LogSlot): void {
    this.#markIfFeeding(slot);
    if (replica.group.office !== 'leading' || !replica.state.modules.has(FORWARDS)) return;
    this.#orphanWarnings.report(replica, this.#orphansIn(replica));
    void this.renewAges(replica);
  }

  /**
   * Any node may lead the source's schedule log, which must erase its finished records if the source feeds a compacted
   * log. A node without a replica of the target cannot tell, and assumes so. After a failure, `watch` tries again.
   */
  #markIfFeeding(slot: LogSlot): void {
    if (slot.descriptor.feedsCompacted || slot.changing !== null) return;
    const mayFeed = this.forwardsOf(slot.name).some(({ settings: { isLocal, targetLog = '' } }) => {
      const here = isLocal ? this.#node.directory.find(targetLog)?.here : undefined;
      return here === null || here?.descriptor.isCompacted === true;
    });
    if (!mayFeed) return;
    void this.#node.replicas.mark(slot, 'feedsCompacted').catch(ignoreError([DiskError, ProtocolError]));
  }

  #orphansIn(replica: LogReplica): ForwardRow[] {
    const forwards = this.forwardsOf(replica.name);
    return rowsOf(replica).filter(({ name }) => !forwards.some(({ settings }) => settings.name === name));
  }

  /**
   * True if a configured forward has no position in this log yet. Drop-read must not delete records in that
   * case.
   */
  awaitsPosition({ name, state }: LogReplica): boolean {
    const table = state.modules.of(FORWARDS);
    return this.forwardsOf(name).some(({ settings }) => table.get(settings.name) === undefined);
  }

  /** True if drop-read must wait, because a forward's target may be a compacted log in this cluster. */
  awaitsTarget(replica: LogReplica): boolean {
    const runners = this.#tasks.get(replica)?.runners;
    if (runners !== undefined) return runners.some(({ target }) => target?.keepsRecords === true);
    return this.forwardsOf(replica.name).some(
      ({ settings: { log, targetLog = log } }) =>
        targetLog !== log && this.#node.directory.find(targetLog) !== null,
    );
  }

  /**
   * Returns the forward's runner, starting it if it should be running. Returns undefined if this node does
   * not run the forward.
   */
  runnerOf(replica: LogReplica, forward: string): Runner | undefined {
    const slot = this.#node.directory.find(replica.name)?.here;
    const task = slot?.replica === replica ? this.#node.leaderWork.taskOf(this, slot) : null;
    return task?.runners.find((runner) => runner.forward.settings.name === forward);
  }

  positionOf(replica: LogReplica, forward: string): ForwardPosition {
    return new ForwardPosition(replica, forward);
  }

  async renewAges(replica: LogReplica): Promise<void> {
    await Promise.all(rowsOf(replica).map((row) => this.#ages.renew(replica, row)));
  }

  /** Returns the status of every forward position in the log. */
  statusesOf(replica: LogReplica): QuotingStatus[] {
    return rowsOf(replica).map((row) => {
      const forward = this.forwardsOf(replica.name).find(({ settings }) => settings.name === row.name);
      const runner = this.#tasks.get(replica)?.runners.find((running) => running.forward === forward);
      const oldestAgeMs = this.#ages.of(replica, row);
      return leaderStatus({ replica, row, settings: forward?.settings, runner, oldestAgeMs });
    });
  }

  /**
   * Resolves once the responses to in-flight requests have advanced the positions. Nothing is sent after this
   * call.
   */
  async finish(): Promise<void> {
    this.#isFinishing = true;
    const { runners } = this;
    for (const runner of runners) runner.finish();
    await Promise.all(runners.map(({ ended }) => ended));
  }
}

function rowsOf({ state: { modules } }: LogReplica): ForwardRow[] {
  return modules.has(FORWARDS) ? modules.of(FORWARDS).list() : [];
}

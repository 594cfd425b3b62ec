// Sets up one forwarded log: creates it as a buffer if it is missing, and creates the positions and
// dead-letter logs of its forwards. Every node that has the forward in its settings does this, so that the
// positions exist even if the log's leader does not have it. The source of a `local://` forward is never created
// here, because its user must choose its retention.
import { notWhileCompacted } from '../../replica/modules/compaction/compaction.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import { SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import type { NodeService } from '../../serve/service.ts';
import { exactSize, formatSize } from '../../text/units.ts';
import { ErrorCode, ignoreError, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { Durability } from '../../wire/ops.ts';
import { DEFAULT_SETTINGS, type Logs } from '../../wire/session/logs.ts';
import { Alarm } from './alarm.ts';
import { describeHead } from '../../wire/partitions.ts';
import { askLeader } from './leaders.ts';
import { letterWriter } from './dead-letters/dead-letters.ts';
import { Change } from './messages.ts';
import { CHANGE_FORWARD } from './operations.ts';
import { AS_SOURCE } from './position.ts';
import { pauseMs } from './retries.ts';
import { mustSync } from './runner.ts';
import { bufferBytesOf, type ForwardSettings } from './settings.ts';
import { creationAdvice, parsePartitionName } from '../../wire/partitions.ts';

const PAUSE_MS_MAX = 5_000;
const READY = Promise.resolve();

/** Returns why the forwards cannot use the logs that `find` knows, or '' if they can. */
export function conflictWithLogs(
  forwards: readonly ForwardSettings[],
  find: (log: string) => Pick<LogDescriptor, 'settings' | 'isCompacted'> | undefined,
): string {
  for (const { name, log, deadLetterLog } of forwards) {
    for (const used of [log, deadLetterLog]) {
      const count = find(used)?.settings.partitionCount;
      if (count !== undefined) return `forward ${name}: ${describeHead(used, count)}`;
      const durability = find(used)?.settings.durability ?? Durability.FSYNC;
      if (durability !== Durability.FSYNC) return `forward ${name}: ${mustSync(used)}`;
    }
    if (find(log)?.isCompacted) return `forward ${name}: ${notWhileCompacted(log, AS_SOURCE).message}`;
    if (find(deadLetterLog)?.isCompacted) {
      const { message } = notWhileCompacted(deadLetterLog, 'hold dead letters: name another deadLetterLog');
      return `forward ${name}: ${message}`;
    }
  }
  return '';
}

export class LogSetup {
  /** Why the last attempt failed, or '' if it did not fail. */
  problem = '';
  readonly #service: NodeService;
  readonly #logs: Logs;
  readonly #log: string;
  readonly #forwards: readonly ForwardSettings[];
  readonly #alarm: Alarm;
  /** The log_uid of the log in which the positions were created. */
  #readyUid = '';
  /** True if this node created the log, or may have, and has not yet configured it as a buffer. */
  #owesRules = false;
  #running: Promise<void> | null = null;
  #isStopped = false;

  /** All `forwards` must have the same log. `logs` must be open for the server's own identity. */
  constructor(service: NodeService, logs: Logs, forwards: readonly ForwardSettings[]) {
    this.#service = service;
    this.#logs = logs;
    this.#log = forwards[0]!.log;
    this.#forwards = forwards;
    this.#alarm = new Alarm(service.parts.deadlines);
  }

  /** True if setup has succeeded at least once since startup. */
  get wasDone(): boolean {
    return this.#readyUid !== '';
  }

  get createsLog(): boolean {
    return bufferBytesOf(this.#forwards) !== null;
  }

  /** Why these settings cannot work with the logs that this node knows; '' if they can. */
  get conflict(): string {
    const { directory } = this.#service.parts;
    return conflictWithLogs(this.#forwards, (log) => {
      const place = directory.find(log);
      return place === null ? undefined : { ...place.log, isCompacted: place.here?.descriptor.isCompacted };
    });
  }

  /** Rejects with ProtocolError. */
  ensure(): Promise<void> {
    if (this.#service.parts.directory.find(this.#log)?.log.uid === this.#readyUid) return READY;
    this.#running ??= this.#tryOnce().finally(() => {
      this.#running = null;
    });
    return this.#running;
  }

  /**
   * Resolves after the first attempt, and retries in the background until setup has succeeded once. If the
   * log is deleted later, only the spool recreates it, so that it can still be undeleted under its name.
   */
  async begin(random: () => number): Promise<void> {
    if (!(await this.#succeeds())) void this.#retry(random);
  }

  stop(): void {
    this.#isStopped = true;
    this.#alarm.ring();
  }

  async #retry(random: () => number): Promise<void> {
    for (let failures = 1; ; failures++) {
      await this.#alarm.sleep(this.#service.clockMs + pauseMs(failures, random, PAUSE_MS_MAX));
      if (this.#isStopped || (await this.#succeeds())) return;
    }
  }

  async #succeeds(): Promise<boolean> {
    return this.ensure().then(() => true, ignoreError(ProtocolError, false));
  }

  async #tryOnce(): Promise<void> {
    try {
      await this.#createLog();
      // Make the log a buffer even if creating the positions fails. That is safe: the leader deletes no
      // consumed records until every forward has a position.
      const logUid = await this.#createPositions().finally(() => this.#makeBuffer());
      const isFirstTime = this.#lacksDeadLetterLog;
      await this.#prepareDeadLetterLogs();
      const isUnlimited = isFirstTime && this.createsLog && (await this.#warnIfUnlimited());
      if (!isUnlimited) await this.#warnIfBudgetDiffers();
      this.#readyUid = logUid;
      this.problem = '';
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      const { message } = error;
      if (message !== this.problem && !this.#isStopped) {
        this.#service.parts.context.logEvent('warn', 'forward is not set up', {
          log: this.#log,
          reason: message,
        });
      }
      this.problem = message;
      throw error;
    }
  }

  async #createLog(): Promise<void> {
    if (this.#service.parts.directory.find(this.#log) !== null) return;
    if (!this.createsLog) {
      const message = `the source log ${this.#log} does not exist: ${creationAdvice(this.#log, ' --retain-time TIME')}`;
      throw new ProtocolError(ErrorCode.LOG_NOT_FOUND, { message });
    }
    try {
      await this.#logs.create(this.#log, DEFAULT_SETTINGS);
      this.#owesRules = true;
      if (parsePartitionName(this.#log) !== null)
        this.#service.parts.context.logEvent('warn', 'log has the name of a partition', { log: this.#log });
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#owesRules ||= error.outcomeUnknown;
      if (error.status !== ErrorCode.LOG_EXISTS) throw error;
    }
  }

  /** Resolves with the log's uid. */
  async #createPositions(): Promise<string> {
    const log = this.#log;
    const { conflict } = this;
    if (conflict !== '') throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message: conflict });
    const reports = await Promise.all(
      this.#forwards.map(({ name: forward }) =>
        askLeader(this.#service, SERVER_IDENTITY, CHANGE_FORWARD, {
          log,
          forward,
          change: Change.CREATE,
          offset: NONE,
        }),
      ),
    );
    return reports[0]!.logUid;
  }

  async #makeBuffer(): Promise<void> {
    if (!this.#owesRules) return;
    const log = this.#log;
    const budgetBytes = this.#budgetBytes;
    await this.#logs.alter({ log }, { budgetBytes, dropRead: true });
    this.#owesRules = false;
    const effect = 'records are deleted once they are forwarded, and refused while the budget is used up';
    const fields = { log, budget: formatSize(budgetBytes), dropRead: true, effect };
    this.#service.parts.context.logEvent('info', 'log created as a buffer for a forward', fields);
  }

  get #budgetBytes(): number {
    return bufferBytesOf(this.#forwards)!;
  }

  /**
   * True if a dead-letter log is missing. These logs are created last, so no setup of these forwards has
   * completed yet.
   */
  get #lacksDeadLetterLog(): boolean {
    const { directory } = this.#service.parts;
    return this.#forwards.some(({ deadLetterLog }) => directory.find(deadLetterLog) === null);
  }

  /**
   * A crash between creating a log and setting its rules leaves a log that looks like one whose records the
   * user wants to keep. Drop-read would delete those records, so this only warns and lets the operator
   * decide. Resolves with true if it has warned.
   */
  async #warnIfUnlimited(): Promise<boolean> {
    const log = this.#log;
    const { directory, context } = this.#service.parts;
    const settings = directory.find(log)?.log.settings;
    if (settings?.retainBytes !== 0 || settings.retainMs !== 0) return false;
    const rules = await this.#rules();
    if (rules === null || rules.budgetBytes > 0 || rules.dropRead) return false;
    const command = `sidelog log buffer ${log} --budget ${exactSize(this.#budgetBytes)} --drop-read`;
    context.logEvent('warn', 'forwarded log has no limit', {
      log,
      effect: 'it existed before and keeps its settings: records stay after they are forwarded',
      remedy: `none if that is intended; otherwise make it a buffer with "${command}"`,
    });
    return true;
  }

  /**
   * The budget in the settings is not applied to an existing log, because that would undo `sidelog log buffer` at each
   * startup, and nodes with different settings would overwrite each other.
   */
  async #warnIfBudgetDiffers(): Promise<void> {
    const given = this.#forwards.filter(({ isBudgetGiven }) => isBudgetGiven);
    if (given.length === 0) return;
    const wantedBytes = Math.max(...given.map(({ budgetBytes }) => budgetBytes));
    const rules = await this.#rules();
    if (rules === null || rules.budgetBytes === wantedBytes) return;
    const log = this.#log;
    const wanted = exactSize(wantedBytes);
    const apply = `run "sidelog log buffer ${log} --budget ${wanted}"`;
    this.#service.parts.context.logEvent('warn', 'setting is not applied', {
      setting: 'budget',
      forward: given.find(({ budgetBytes }) => budgetBytes === wantedBytes)!.name,
      wanted,
      log,
      actual: rules.budgetBytes === 0 ? 'none' : exactSize(rules.budgetBytes),
      remedy: `${apply}, or remove the budget from the forward's settings`,
    });
  }

  /** Resolves with null if the log's leader does not respond. */
  async #rules(): Promise<{ readonly budgetBytes: number; readonly dropRead: boolean } | null> {
    const state = await this.#logs.confirmedState({ log: this.#log }).catch(ignoreError(ProtocolError, null));
    return state?.rules ?? null;
  }

  /**
   * Creates the dead-letter logs in advance, because no log can be created on a full disk. After a failure,
   * the first dead letter tries again.
   */
  async #prepareDeadLetterLogs(): Promise<void> {
    const { context } = this.#service.parts;
    for (const forward of this.#forwards) {
      try {
        await letterWriter(this.#logs, forward, context.maxBatchBytes).prepare();
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        // All nodes of a new cluster try at once, and one of them is already creating the log.
        if (error.status === ErrorCode.NO_LEADER) continue;
        const fields = { forward: forward.name, log: forward.deadLetterLog, reason: error.message };
        if (!this.#isStopped) context.logEvent('warn', 'dead-letter log is not ready', fields);
      }
    }
  }
}

// The entry point to a node's forwards. The composition root and the simulator construct it, and the HTTP
// layer calls it. It has no clock or timer of its own; the node's tick drives it.
import type { Node } from '../../node/node.ts';
import { SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import type { NodeService } from '../../serve/service.ts';
import { LETTERS_LISTED_MAX, orphanOf } from '../../wire/forwards/forward-control.ts';
import { NONE } from '../../wire/limits.ts';
import { explainRefusedBound } from '../../wire/operations/bounds.ts';
import { Op } from '../../wire/ops.ts';
import type { Logs } from '../../wire/session/logs.ts';
import type { Identity } from '../../wire/session/ports.ts';
import { Alarm } from './alarm.ts';
import { stillConfigured } from './changes.ts';
import type {
  ForwardDeadLetterPage,
  ForwardStatus,
  ForwardLetterResult,
} from '../../wire/forwards/described-forwards.ts';
import type {
  ForwardControl,
  ForwardSkip,
  ForwardSkipResult,
  ForwardWait,
  ForwardWaitResult,
  LetterChoice,
} from './control.ts';
import type { Engine } from './engine.ts';
import { ForwardService } from './leader-service.ts';
import { forwardHandlers } from './handlers.ts';
import { askLeader } from './leaders.ts';
import { Change, LetterChange } from './messages.ts';
import {
  CHANGE_FORWARD,
  CHANGE_FORWARD_LETTERS,
  DESCRIBE_FORWARDS,
  LIST_FORWARD_LETTERS,
} from './operations.ts';
import { ForwardPermissions, noSuchForward } from './permissions.ts';
import type { ForwardSettings } from './settings.ts';
import type { LogSetup } from './setup.ts';
import { StatusCollector } from './status/status-collector.ts';
import type { Forward } from './upstream.ts';
import { waitFor } from './wait.ts';

interface ForwardsOptions {
  readonly node: Node;
  readonly service: NodeService;
  /** May be empty. The node then still handles requests about positions in the logs that it leads. */
  readonly forwards: readonly Forward[];
  /** Null only if there are no forwards. */
  readonly engine: Engine | null;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
}

const NOTHING_TO_DO = Promise.resolve();

export class Forwards implements ForwardControl {
  readonly configured: readonly ForwardSettings[];
  readonly #options: ForwardsOptions;
  readonly #logs: Logs;
  readonly #leaderService: ForwardService;
  readonly #statuses: StatusCollector;
  readonly #permissions: ForwardPermissions;
  readonly #setups = new Map<string, LogSetup>();
  /** The alarms of the `wait` calls in progress. */
  readonly #alarms = new Set<Alarm>();
  #isStopped = false;

  /** Must be called before the node's first tick, because drop-read could delete records in that tick. */
  constructor(options: ForwardsOptions) {
    const { node, service, forwards, engine, random } = options;
    const logs = service.open(SERVER_IDENTITY);
    this.configured = forwards.map(({ settings }) => settings);
    for (const { upstream } of forwards) if (upstream.kind === 'sidelog') upstream.attach?.(logs);
    const leaderService = new ForwardService(node, forwards, engine, {
      logs,
      service,
      deadlines: service.parts.deadlines,
      replicas: node.replicas,
      configured: this.configured,
      random,
    });
    this.#options = options;
    this.#logs = logs;
    this.#permissions = new ForwardPermissions(service.parts);
    this.#leaderService = leaderService;
    for (const log of leaderService.logs) {
      const ofLog = this.configured.filter((settings) => settings.log === log);
      this.#setups.set(log, new engine!.LogSetup(service, logs, ofLog));
    }
    this.#statuses = new StatusCollector(service, logs, leaderService, this.#setups);
    node.context.awaitsPosition = (replica) =>
      leaderService.awaitsPosition(replica) || leaderService.awaitsTarget(replica);
    node.context.isUsedByForward = (name) =>
      this.configured.some(({ log, isLocal, targetLog }) => log === name || (isLocal && targetLog === name));
    node.context.forwardsToKafka = this.configured.some(({ kafka }) => kafka !== undefined);
    node.context.forwardsOf = async (log) => {
      const { forwards } = await askLeader(service, SERVER_IDENTITY, DESCRIBE_FORWARDS, { log, awaited: '' });
      const configured = leaderService.forwardsOf(log).map(({ settings }) => settings.name);
      return [...new Set([...configured, ...forwards.map(({ name }) => name)])];
    };
    node.leaderWork.add(leaderService);
    service.addHandlers(forwardHandlers(leaderService));
  }

  /** A one-line reason why the settings conflict with the existing logs, or '' if they do not. */
  get conflict(): string {
    return [...this.#setups.values()].find(({ conflict }) => conflict !== '')?.conflict ?? '';
  }

  /**
   * Sets up logs and positions once the node knows its cluster. Resolves after the first attempt, and retries
   * failures in the background.
   */
  async begin(): Promise<void> {
    await Promise.all([...this.#setups.values()].map((setup) => setup.begin(this.#options.random)));
  }

  /** Ends the current backoff delays, because the process is about to exit. */
  hurry(): void {
    for (const runner of this.#leaderService.runners) runner.hurry();
  }

  /**
   * Stops sending new requests, and resolves once the responses to in-flight requests have advanced the
   * positions.
   */
  finish(): Promise<void> {
    for (const setup of this.#setups.values()) setup.stop();
    return this.#leaderService.finish();
  }

  /** Ends everything at once, and closes the upstreams. */
  stop(): void {
    this.#isStopped = true;
    void this.finish();
    for (const alarm of this.#alarms) alarm.ring();
    for (const runner of this.#leaderService.runners) runner.stop();
    for (const { upstream } of this.#options.forwards) upstream.close();
    this.#logs.end();
  }

  ensurePositions(log: string): Promise<void> {
    return this.#setups.get(log)?.ensure() ?? NOTHING_TO_DO;
  }

  local(): ForwardStatus[] {
    const statuses = this.#statuses.local(this.#options.node.replicas.slots());
    return statuses.map((status) => this.#permissions.shown(SERVER_IDENTITY, status));
  }

  async list(identity: Identity): Promise<ForwardStatus[]> {
    return (await this.#statuses.list(identity)).map((status) => this.#permissions.shown(identity, status));
  }

  async status(identity: Identity, name: string): Promise<ForwardStatus> {
    const log = await this.#logOf(identity, name, Op.DESCRIBE_FORWARDS);
    return this.#permissions.shown(identity, named(await this.#statuses.ofLogOrUnknown(log), name));
  }

  async wait(identity: Identity, name: string, options: ForwardWait): Promise<ForwardWaitResult> {
    const { service } = this.#options;
    const log = await this.#logOf(identity, name, Op.DESCRIBE_FORWARDS);
    const alarm = new Alarm(service.parts.deadlines);
    this.#alarms.add(alarm);
    try {
      return await waitFor(options, {
        clockMs: () => service.clockMs,
        sleep: (untilMs) => alarm.sleep(untilMs),
        isOver: () => this.#isStopped,
        look: async (timeoutMs) => {
          // The policy may have changed during the wait.
          if (!this.#permissions.maySee(identity, Op.DESCRIBE_FORWARDS, log)) throw noSuchForward(name);
          const { logUid, forwards, checkedAgoMs = 0 } = await this.#statuses.ofLog(log, timeoutMs, name);
          return { logUid, checkedAgoMs, status: this.#permissions.shown(identity, named(forwards, name)) };
        },
      });
    } finally {
      this.#alarms.delete(alarm);
    }
  }

  skip(identity: Identity, name: string, options: ForwardSkip): Promise<ForwardSkipResult> {
    return this.#change(identity, name, options.discard ? Change.DISCARD : Change.SKIP, options.offset);
  }

  async dismiss(identity: Identity, name: string): Promise<ForwardStatus> {
    return (await this.#change(identity, name, Change.DISMISS)).status;
  }

  async newOrigin(identity: Identity, name: string): Promise<ForwardStatus> {
    return (await this.#change(identity, name, Change.NEW_ORIGIN)).status;
  }

  async move(identity: Identity, name: string, to: number | 'earliest' | 'next'): Promise<ForwardStatus> {
    if (typeof to === 'number') return (await this.#change(identity, name, Change.MOVE, to)).status;
    const change = to === 'next' ? Change.MOVE_TO_END : Change.MOVE_TO_START;
    return (await this.#change(identity, name, change)).status;
  }

  async forget(identity: Identity, name: string): Promise<void> {
    const { node, service } = this.#options;
    const listed = await this.list(identity);
    const orphan = orphanOf(listed, name);
    const log = await this.#logToChange(identity, name, orphan?.log);
    if (orphan === undefined) {
      const isOwn = this.configured.some((settings) => settings.name === name);
      const { nodeName } = node.context;
      throw stillConfigured(isOwn ? nodeName : named(listed, name).leader || nodeName, name);
    }
    const request = { log, forward: name, change: Change.FORGET, offset: NONE };
    await askLeader(service, identity, CHANGE_FORWARD, request);
  }

  async deadLetters(
    identity: Identity,
    name: string,
    from = 0,
    most = LETTERS_LISTED_MAX,
  ): Promise<ForwardDeadLetterPage> {
    const { service } = this.#options;
    const log = await this.#logOf(identity, name, Op.LIST_FORWARD_LETTERS);
    this.#permissions.checkRead(identity, Op.LIST_FORWARD_LETTERS, log);
    const limit = Math.min(most, LETTERS_LISTED_MAX);
    const request = { log, forward: name, from, limit };
    return (await askLeader(service, identity, LIST_FORWARD_LETTERS, request)).page!;
  }

  retryDead(
    identity: Identity,
    name: string,
    { letters, limit, before }: LetterChoice,
  ): Promise<ForwardLetterResult> {
    if (letters === undefined)
      return this.#changeLetters(identity, name, LetterChange.RETRY_ALL, [], limit, before);
    return this.#changeLetters(identity, name, LetterChange.RETRY_NAMED, letters, limit);
  }

  discardDead(
    identity: Identity,
    name: string,
    letters: readonly number[] | 'all',
    before?: number,
  ): Promise<ForwardLetterResult> {
    if (letters === 'all')
      return this.#changeLetters(identity, name, LetterChange.DISCARD_ALL, [], NONE, before);
    return this.#changeLetters(identity, name, LetterChange.DISCARD_NAMED, letters);
  }

  async #changeLetters(
    identity: Identity,
    forward: string,
    change: LetterChange,
    letters: readonly number[],
    limit = NONE,
    before?: number,
  ): Promise<ForwardLetterResult> {
    const { service } = this.#options;
    const permissions = this.#permissions;
    const log = await this.#logOf(identity, forward, Op.CHANGE_FORWARD_LETTERS);
    permissions.checkChange(identity, Op.CHANGE_FORWARD_LETTERS, log, forward);
    const request = { log, forward, change, limit, letters: [...letters], before };
    const pending = askLeader(service, identity, CHANGE_FORWARD_LETTERS, request);
    const { forwards, counts } = await explainRefusedBound('before', before, pending);
    return { ...permissions.shown(identity, named(forwards, forward)), ...counts! };
  }

  /** Returns the log of the named forward, provided that the identity may see it. */
  async #logOf(identity: Identity, name: string, op: Op): Promise<string> {
    const log = this.configured.find((settings) => settings.name === name)?.log;
    if (log !== undefined && this.#permissions.maySee(identity, op, log)) return log;
    return named(await this.#statuses.list(identity), name).log;
  }

  /** Returns the log of the named forward, after checking that the identity may change it. */
  async #logToChange(identity: Identity, name: string, known?: string): Promise<string> {
    const log = known ?? (await this.#logOf(identity, name, Op.CHANGE_FORWARD));
    this.#permissions.checkChange(identity, Op.CHANGE_FORWARD, log, name);
    return log;
  }

  /** The result's offset is the position before the change. */
  async #change(
    identity: Identity,
    forward: string,
    change: Change,
    offset = NONE,
  ): Promise<ForwardSkipResult> {
    const log = await this.#logToChange(identity, forward);
    const request = { log, forward, change, offset };
    const report = await askLeader(this.#options.service, identity, CHANGE_FORWARD, request);
    return {
      offset: report.before!,
      status: this.#permissions.shown(identity, named(report.forwards, forward)),
    };
  }
}

function named<Status extends ForwardStatus>(statuses: readonly Status[], name: string): Status {
  const status = statuses.find((each) => each.name === name);
  if (status === undefined) throw noSuchForward(name);
  return status;
}

// The forwards of one node: what the composition root and the simulator build, and what the HTTP side calls.
// It has no clock or timer of its own; the node's tick drives it.
import { FORWARDS } from '../replica/modules/forwards.ts';
import type { Node } from '../node/node.ts';
import { SERVER_IDENTITY } from '../serve/policy.ts';
import type { NodeService } from '../serve/service.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { leftOverOf } from '../wire/forward-control.ts';
import { NONE } from '../wire/limits.ts';
import type { Logs } from '../wire/session/logs.ts';
import type { Identity } from '../wire/session/ports.ts';
import { Alarm } from './alarm.ts';
import { stillConfigured } from './changes.ts';
import type {
  ForwardControl,
  ForwardSkip,
  ForwardSkipResult,
  ForwardStatus,
  ForwardWait,
  ForwardWaitResult,
} from './control.ts';
import { ForwardService } from './leader-service.ts';
import { forwardHandlers } from './handlers.ts';
import { changeAtLeader } from './leaders.ts';
import { Change } from './messages.ts';
import type { Report } from './messages.ts';
import type { ForwardSettings } from './settings.ts';
import { LogSetup } from './setup.ts';
import { Survey } from './survey.ts';
import type { Forward } from './upstream.ts';
import { waitFor } from './wait.ts';

export interface ForwardsOptions {
  readonly node: Node;
  readonly service: NodeService;
  /** May be empty: the node still answers for positions in the logs that it leads. */
  readonly forwards: readonly Forward[];
  /** In [0, 1). */
  readonly random: () => number;
}

const NOTHING_TO_DO = Promise.resolve();

export class Forwards implements ForwardControl {
  readonly configured: readonly ForwardSettings[];
  readonly #options: ForwardsOptions;
  readonly #logs: Logs;
  readonly #leaderService: ForwardService;
  readonly #survey: Survey;
  readonly #setups = new Map<string, LogSetup>();
  /** Of the waits in progress. */
  readonly #alarms = new Set<Alarm>();
  #isStopped = false;

  /** Must be made before the node's first tick, at which drop-read could act. */
  constructor(options: ForwardsOptions) {
    const { node, service, forwards, random } = options;
    const logs = service.open(SERVER_IDENTITY);
    const leaderService = new ForwardService(node, forwards, {
      logs,
      deadlines: service.parts.deadlines,
      random,
    });
    this.configured = forwards.map(({ settings }) => settings);
    this.#options = options;
    this.#logs = logs;
    this.#leaderService = leaderService;
    for (const log of leaderService.logs) {
      const ofLog = this.configured.filter((settings) => settings.log === log);
      this.#setups.set(log, new LogSetup(service, logs, ofLog));
    }
    this.#survey = new Survey(service, logs, leaderService, this.#setups);
    node.context.awaitsPosition = (replica) => leaderService.awaitsPosition(replica);
    node.leaderWork.add(leaderService);
    service.addHandlers(forwardHandlers(leaderService));
  }

  /** Why the settings cannot work with the logs that exist, in one line; '' if they can. */
  get conflict(): string {
    return [...this.#setups.values()].find(({ conflict }) => conflict !== '')?.conflict ?? '';
  }

  /** Sets up logs and positions once the node knows its cluster. Resolves after the first try; it goes on trying. */
  async begin(): Promise<void> {
    await Promise.all([...this.#setups.values()].map((setup) => setup.begin(this.#options.random)));
  }

  /** Ends the pauses between tries, because the process is about to end. */
  hurry(): void {
    for (const runner of this.#leaderService.runners) runner.hurry();
  }

  /** Sends nothing new, and resolves once the answers under way have moved their positions. */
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
    return this.#survey.local(this.#options.node.replicas.slots());
  }

  list(identity: Identity): Promise<ForwardStatus[]> {
    return this.#survey.list(identity);
  }

  async status(identity: Identity, name: string): Promise<ForwardStatus> {
    return named(await this.#survey.ofLogOrUnknown(await this.#logOf(identity, name)), name);
  }

  async wait(identity: Identity, name: string, options: ForwardWait): Promise<ForwardWaitResult> {
    const { service } = this.#options;
    const log = await this.#logOf(identity, name);
    const alarm = new Alarm(service.parts.deadlines);
    this.#alarms.add(alarm);
    try {
      return await waitFor(options, {
        clockMs: () => service.clockMs,
        sleep: (untilMs) => alarm.sleep(untilMs),
        isOver: () => this.#isStopped,
        look: async (patienceMs) => {
          const { logUid, forwards } = await this.#survey.ofLog(log, patienceMs, name);
          return { logUid, status: named(forwards, name) };
        },
      });
    } finally {
      this.#alarms.delete(alarm);
    }
  }

  async skip(identity: Identity, name: string, options: ForwardSkip): Promise<ForwardSkipResult> {
    const { discard, offset = NONE } = options;
    const log = await this.#logOf(identity, name);
    const report = await this.#change(identity, log, name, discard ? Change.DISCARD : Change.SKIP, offset);
    return { offset: report.before!, status: named(report.forwards, name) };
  }

  async newOrigin(identity: Identity, name: string): Promise<ForwardStatus> {
    const log = await this.#logOf(identity, name);
    return named((await this.#change(identity, log, name, Change.NEW_ORIGIN, NONE)).forwards, name);
  }

  async move(identity: Identity, name: string, to: number | 'earliest' | 'next'): Promise<ForwardStatus> {
    const log = await this.#logOf(identity, name);
    const report =
      typeof to === 'number'
        ? await this.#change(identity, log, name, Change.MOVE, to)
        : await this.#change(
            identity,
            log,
            name,
            to === 'next' ? Change.MOVE_TO_END : Change.MOVE_TO_START,
            NONE,
          );
    return named(report.forwards, name);
  }

  async forget(identity: Identity, name: string): Promise<void> {
    const listed = await this.list(identity);
    const leftOver = leftOverOf(listed, name);
    if (leftOver === undefined) {
      await this.#logOf(identity, name);
      const isOwn = this.configured.some((settings) => settings.name === name);
      const { nodeName } = this.#options.node.context;
      throw stillConfigured(isOwn ? nodeName : named(listed, name).leader || nodeName, name);
    }
    await this.#change(identity, leftOver.log, name, Change.FORGET, NONE);
  }

  /** The log of a forward that the identity may see. */
  async #logOf(identity: Identity, name: string): Promise<string> {
    const { log } =
      this.configured.find((settings) => settings.name === name) ?? named(await this.list(identity), name);
    if (this.#options.service.parts.policy.allows(identity, 'describe', log)) return log;
    const message = `"${identity.name}" has no permission on the log of the forward ${name}`;
    throw new ProtocolError(ErrorCode.FORBIDDEN, { message });
  }

  async #change(
    identity: Identity,
    log: string,
    forward: string,
    change: Change,
    offset: number,
  ): Promise<Report> {
    const { node, service } = this.#options;
    const need = { version: FORWARDS.activeVersion, what: `the forward ${forward}`, mayRaise: false };
    await node.directory.activeVersion.require(need);
    return changeAtLeader(service, identity, { log, forward, change, offset });
  }
}

function named(statuses: readonly ForwardStatus[], name: string): ForwardStatus {
  const status = statuses.find((each) => each.name === name);
  if (status !== undefined) return status;
  const message = `there is no forward ${name}: "sidelog forward list" shows those that there are`;
  throw new ProtocolError(ErrorCode.POSITION_NOT_FOUND, { message });
}

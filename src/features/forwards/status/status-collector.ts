// Collects the status of this node's configured forwards, and of positions whose forward is no longer in the
// settings.
import type { Place } from '../../../node/directory.ts';
import type { LogSlot } from '../../../node/logs/opener.ts';
import { FORWARD_POSITION_PREFIX, FORWARDS } from '../../../replica/modules/forwards/forwards.ts';
import { SERVER_IDENTITY } from '../../../serve/permissions/policy.ts';
import type { NodeService } from '../../../serve/service.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import type { Logs } from '../../../wire/session/logs.ts';
import type { Identity } from '../../../wire/session/ports.ts';
import type { ForwardService } from '../leader-service.ts';
import { describeAtLeader } from '../leaders.ts';
import type { LeaderReport } from '../messages.ts';
import type { ForwardSettings } from '../settings.ts';
import type { LogSetup } from '../setup.ts';
import { bareStatus, notInSettings, unknownStatus } from './status.ts';
import type { Progress, QuotingStatus } from './status.ts';

/** Longer than an election takes. */
export const LEADER_TIMEOUT_MS = 5_000;
const LOGS_AT_ONCE = 16;

type LogForwards = Pick<LeaderReport, 'logUid' | 'forwards' | 'checkedAgoMs'>;

export class StatusCollector {
  readonly #service: NodeService;
  readonly #logs: Logs;
  readonly #leaderService: ForwardService;
  readonly #setups: ReadonlyMap<string, LogSetup>;

  constructor(
    service: NodeService,
    logs: Logs,
    leaderService: ForwardService,
    setups: ReadonlyMap<string, LogSetup>,
  ) {
    this.#service = service;
    this.#logs = logs;
    this.#leaderService = leaderService;
    this.#setups = setups;
  }

  /** Returns the statuses that this node knows without contacting other nodes. */
  local(slots: readonly LogSlot[]): QuotingStatus[] {
    const found = slots.flatMap((slot) => this.#statusesIn(slot));
    for (const [log, setup] of this.#setups) {
      const place = this.#service.parts.directory.find(log);
      if (place !== null && setup.wasDone) continue;
      found.push(...this.#missingIn(log, found, progressOf(place)));
    }
    return sorted(found);
  }

  /**
   * Fetches the statuses from the log's leader. `awaited` names a forward that the caller is waiting for.
   * Rejects with ProtocolError.
   */
  async ofLog(log: string, timeoutMs = LEADER_TIMEOUT_MS, awaited = ''): Promise<LogForwards> {
    const request = { log, awaited };
    const { forwards, ...rest } = await describeAtLeader(this.#service, SERVER_IDENTITY, request, timeoutMs);
    const progress = progressOf(this.#service.parts.directory.find(log));
    const isComplete = this.#missingIn(log, forwards, progress).length === 0;
    if (isComplete) return { ...rest, forwards: forwards.map((status) => this.#withTarget(status)) };
    return { ...rest, ...(await this.#withMissing(log, forwards)) };
  }

  /** Like `ofLog`, but reports an unreachable log in the statuses instead of rejecting. */
  async ofLogOrUnknown(log: string): Promise<readonly QuotingStatus[]> {
    try {
      return (await this.ofLog(log)).forwards;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      if (error.status === ErrorCode.LOG_NOT_FOUND) return this.#missingIn(log, [], undefined);
      const place = this.#service.parts.directory.find(log);
      const replica = place?.here?.replica;
      const known = replica == null ? [] : this.#leaderService.statusesOf(replica);
      const all = [...known, ...this.#missingIn(log, known, progressOf(place))];
      return all.map((status) => unknownStatus(status, error.message));
    }
  }

  async list(identity: Identity): Promise<QuotingStatus[]> {
    const { policy } = this.#service.parts;
    const all = new Set([...this.#setups.keys(), ...(await this.#logsThatMayHavePositions())]);
    const logs = [...all].filter((log) => policy.allows(identity, 'describe', log));
    const found: QuotingStatus[] = [];
    const lane = async (): Promise<void> => {
      for (let log = logs.pop(); log !== undefined; log = logs.pop()) {
        found.push(...(await this.ofLogOrUnknown(log)));
      }
    };
    await Promise.all(Array.from({ length: LOGS_AT_ONCE }, lane));
    return sorted(found);
  }

  /**
   * Does not open any log. Logs without a local replica are always included, because only their leader knows
   * whether they have positions.
   */
  async #logsThatMayHavePositions(): Promise<string[]> {
    const { directory, opener } = this.#service.parts;
    const places = directory.list('').filter(({ log }) => !log.name.startsWith('$') && !log.settings.isGrown);
    await opener.makeKnown(places.flatMap(({ here }) => here ?? []));
    const mayHave = ({ here }: Place): boolean =>
      here === null || (here.replica?.state.modules.has(FORWARDS) ?? closedPositions(here).length > 0);
    return places.filter(mayHave).map(({ log }) => log.name);
  }

  #statusesIn(slot: LogSlot): QuotingStatus[] {
    const { replica, name: log, sleep } = slot;
    if (replica !== null) {
      const { office, core } = replica.group;
      return office === 'leading' || core.isSoleVoter ? this.#leaderService.statusesOf(replica) : [];
    }
    if (sleep !== null) return [];
    return closedPositions(slot).map(({ name, ...progress }) => {
      const settings = this.#settingsOf(log).find((forward) => forward.name === name);
      if (settings !== undefined) return bareStatus(settings, 'starting', '', progress);
      const { context, directory } = this.#service.parts;
      const why = notInSettings(context.nodeName, { name, log }, directory.cluster !== null);
      return bareStatus({ name, log }, 'unconfigured', why, progress);
    });
  }

  async #withMissing(log: string, found: readonly QuotingStatus[]): Promise<LogForwards> {
    const { logUid, logStart: position, nextOffset: end } = await this.#logs.confirmedState({ log });
    const forwards = [...found, ...this.#missingIn(log, found, { position, end })];
    return { logUid: logUid.toString('hex'), forwards };
  }

  /**
   * Returns statuses for the configured forwards that have no position. `progress` is undefined if the log
   * does not exist.
   */
  #missingIn(log: string, found: readonly QuotingStatus[], progress: Progress | undefined): QuotingStatus[] {
    const setup = this.#setups.get(log);
    if (setup === undefined) return [];
    const isDeleted = progress === undefined && setup.wasDone;
    const why = isDeleted ? wasDeleted(log, setup.createsLog) : setup.conflict || setup.problem;
    return this.#settingsOf(log)
      .filter(({ name }) => !found.some((status) => status.log === log && status.name === name))
      .map((settings) => bareStatus(settings, why === '' ? 'starting' : 'held', why, progress));
  }

  /**
   * Fills in the target and the dead-letter log, which a leader without the forward in its settings does not
   * know.
   */
  #withTarget(status: QuotingStatus): QuotingStatus {
    const settings = this.#settingsOf(status.log).find(({ name }) => name === status.name);
    if (settings === undefined || status.state !== 'unconfigured') return status;
    return { ...status, target: settings.target, deadLetterLog: settings.deadLetterLog };
  }

  #settingsOf(log: string): ForwardSettings[] {
    return this.#leaderService.forwardsOf(log).map(({ settings }) => settings);
  }
}

/**
 * The message does not suggest creating the log by hand, because that log would have no size limit and would
 * not delete the records that were forwarded.
 */
function wasDeleted(log: string, isBuffer: boolean): string {
  const replace = isBuffer ? 'restart the server, which creates an empty buffer' : 'create it again';
  return (
    `${log} was deleted: bring it back with "sidelog log undelete" ("sidelog log list --deleted" has its ` +
    `log_uid), or ${replace}`
  );
}

/** For a forward without a position, everything in the log is unsent. */
function progressOf(place: Place | null): Progress | undefined {
  if (place === null) return undefined;
  const { logStart = 0, committedEnd = 0 } = place.here?.replica ?? place.here?.figures ?? {};
  return { position: logStart, end: committedEnd };
}

function closedPositions({ lags }: LogSlot): (Progress & { name: string })[] {
  return lags
    .filter(({ position }) => position.startsWith(FORWARD_POSITION_PREFIX))
    .map(({ position, offset, lag }) => ({
      name: position.slice(FORWARD_POSITION_PREFIX.length),
      position: offset,
      end: offset + lag,
    }));
}

function sorted(statuses: QuotingStatus[]): QuotingStatus[] {
  return statuses.sort((a, b) => (`${a.name} ${a.log}` < `${b.name} ${b.log}` ? -1 : 1));
}

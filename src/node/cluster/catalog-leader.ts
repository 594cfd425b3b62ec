// What this node does while it leads the catalog: turns requests into commands, because it knows who is alive and where
// there is room, and proposes what the planner (catalog/plan.ts) finds missing.
import type { Catalog } from '../../catalog/catalog.ts';
import { refuse } from '../../catalog/commands.ts';
import type { Command, Outcome } from '../../catalog/commands.ts';
import { sourcesOf } from '../../catalog/log-rules.ts';
import { joinCommand, placeLog } from '../../catalog/placement.ts';
import type { Health } from '../../catalog/placement.ts';
import { Planner } from '../../catalog/plan.ts';
import type { PlanSettings } from '../../catalog/plan.ts';
import { placeBesideTarget } from '../../catalog/schedule-logs.ts';
import { logsMaxFor } from '../../wire/hidden-logs.ts';
import { takesReplicas } from '../../catalog/types.ts';
import type { CatalogLog, Id } from '../../catalog/types.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { Silences } from './inspector.ts';
import type { ClusterParts } from './own-catalog.ts';
import type { CatalogRequest } from './ports.ts';
import { reportsStuckDisk } from './ports.ts';

/** Between two looks of the planner. */
const PLAN_EVERY_MS = 500;
/** A look that finds nothing has gone through all logs. So much time per log passes before the next one. */
const REST_PER_LOG_MS = 0.25;
const REST_MAX_MS = 2_000;

export const UNKNOWN_NODE = 'no node has this name';

export interface CatalogLeaderOptions extends Omit<ClusterParts, 'replicas'> {
  readonly logsMax: number;
  readonly plan: PlanSettings | undefined;
}

export class CatalogLeader {
  readonly #options: CatalogLeaderOptions;
  /** Null while another node leads. */
  #planner: Planner | null = null;
  #plannedMs = -Infinity;
  #restsUntilMs = -Infinity;
  #isProposing = false;

  constructor(options: CatalogLeaderOptions) {
    this.#options = options;
    options.own.decide = (request) => this.#decide(request);
  }

  tick(nowMs: number): void {
    const { own, plan } = this.#options;
    if (!own.leads) this.#planner = null;
    else this.#planner ??= new Planner(plan);
    if (this.#planner === null || this.#isProposing || nowMs - this.#plannedMs < PLAN_EVERY_MS) return;
    if (nowMs < this.#restsUntilMs) return;
    this.#plannedMs = nowMs;
    const commands = this.#planner.next(own.catalog, { nowMs, health: this.#health(), deletedForMs: (log) => this.#deletedForMs(log), newId: () => this.#newId() });
    if (commands.length > 0) void this.#propose(commands);
    else this.#restsUntilMs = nowMs + Math.min(own.catalog.logs.size * REST_PER_LOG_MS, REST_MAX_MS);
  }

  /** The catalog has changed: what comes next need not wait. */
  hurry(): void {
    this.#plannedMs = -Infinity;
  }

  /** Null on nodes that do not lead the catalog. */
  silences(): Silences | null {
    const { own, context } = this.#options;
    const planner = this.#planner;
    if (planner === null) return null;
    const health = this.#health();
    const nowMs = context.clock.monotonicMs();
    return Object.fromEntries([...own.catalog.nodes.keys()].map((id) => [id, { silentMs: planner.silentMs(id, nowMs), patienceMs: planner.patienceMs(own.catalog, health, id) }]));
  }

  async #propose(commands: readonly Command[]): Promise<void> {
    const { own, context } = this.#options;
    this.#isProposing = true;
    try {
      // Each was computed for the catalog as it is now; one that does not fit any more is refused there.
      for (const command of commands) {
        const outcome = await own.propose(command);
        if (!outcome.ok) context.logEvent('debug', 'change of the cluster refused', { kind: command.kind, reason: outcome.options.message ?? '' });
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
    } finally {
      this.#isProposing = false;
    }
  }

  #health(): Health {
    const { context, peers } = this.#options;
    // As other nodes say it in their beats.
    const freeBytes = context.space.isShort ? 0 : context.space.freeBytes;
    const health = new Map([[context.raft.nodeId, { isAlive: true, freeBytes, isDiskStuck: context.diskHealth.isStuck }]]);
    for (const { nodeId, alive, freeBytes } of peers.list()) {
      const isDiskStuck = reportsStuckDisk(peers, nodeId);
      health.set(nodeId, { isAlive: alive, freeBytes: freeBytes ?? 0, isDiskStuck });
    }
    return health;
  }

  /**
   * Needs two witnesses: the date of the deletion looks old when most nodes start with a wrong clock, and the note here may
   * be that of an earlier replica.
   */
  #deletedForMs({ uid, deletion }: CatalogLog): number {
    const { ages, clock } = this.#options.context;
    const atMs = ages.deletedAt(uid);
    return atMs === undefined ? 0 : clock.passedMs() - Math.max(atMs, clock.passedAt(deletion!.deletedMs));
  }

  #newId(): Id {
    return this.#options.context.randomBytes(16).toString('hex');
  }

  #decide(request: CatalogRequest): Command | Outcome {
    const { catalog } = this.#options.own;
    switch (request.ask) {
      case 'read':
        return { ok: true, log: null };
      case 'command':
        return this.#keepingTopic(catalog, request.command);
      case 'create': {
        const { uid, name, settings } = request;
        const members = placeBesideTarget(catalog, name) ?? placeLog(catalog, this.#health(), settings);
        if (members.length === 0) return refuse(ErrorCode.NO_LEADER, { message: 'no server is there for it' });
        return { kind: 'createLog', uid, name, settings, members, logsMax: this.#namesMaxFor(name) };
      }
      case 'undelete':
        return this.#restore(catalog, request);
      case 'join':
        return joinCommand(catalog, this.#health(), request.node);
      case 'remove': {
        const node = catalog.nodeNamed(request.node);
        if (node === null) return refuse(ErrorCode.INVALID_ARGUMENT, { field: 'node', message: UNKNOWN_NODE });
        const health = this.#health();
        const dead = [...catalog.nodes.keys()].filter((nodeId) => health.get(nodeId)?.isAlive !== true);
        return { kind: 'removeNode', nodeId: node.nodeId, dead, force: request.force, acceptOneCopy: request.acceptOneCopy };
      }
    }
  }

  /** A topic must survive the loss of its partition 0, even if that log is also its head. */
  #keepingTopic(catalog: Catalog, command: Command): Command {
    const isRecovered = command.kind === 'recoverLog' && command.replicaId === 0;
    if (!isRecovered && !(command.kind === 'deleteLog' && command.force)) return command;
    const log = catalog.logs.get(command.uid);
    if (log?.phase !== 'live' || !log.settings.isGrown || log.settings.partitionCount === 1) return command;
    const members = placeLog(catalog, this.#health(), log.settings);
    const ending = command.kind === 'recoverLog'
      ? { newUid: command.newUid, keepMs: 0 }
      : { newUid: this.#newId(), keepMs: command.keepMs };
    return { kind: 'replaceHead', uid: log.uid, members, isRecovered, ...ending };
  }

  #namesMaxFor(name: string): number {
    const { own, logsMax } = this.#options;
    return logsMaxFor(name, logsMax) + own.catalog.exemptNames;
  }

  #restore(catalog: Catalog, { uid, newUid, name }: Extract<CatalogRequest, { ask: 'undelete' }>): Command | Outcome {
    const health = this.#health();
    const sources = sourcesOf(catalog.logs.get(uid));
    if (sources.length === 0) return refuse(ErrorCode.LOG_NOT_FOUND);
    const holder = sources.find(({ nodeId }) => health.get(nodeId)?.isAlive === true && takesReplicas(catalog.nodes.get(nodeId)));
    if (holder === undefined) return refuse(ErrorCode.NO_LEADER, { message: 'no node that has all of it is alive and stays' });
    return { kind: 'undelete', uid, newUid, name, replicaId: holder.replicaId, logsMax: this.#namesMaxFor(name) };
  }
}

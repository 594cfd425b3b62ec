// This node's replica of the catalog (the log `$cluster`), and the way to its leader. Whoever asks for a change is told
// when it is applied here, too: so a node sees what it has changed.
//
// Invariant: `catalog` is a state that was committed. It may be old; `refresh` makes it include all that was committed
// before the call.
import { Catalog } from '../../catalog/catalog.ts';
import type { Outcome } from '../../catalog/commands.ts';
import type { Command } from '../../catalog/commands.ts';
import type { CatalogLog, Id } from '../../catalog/types.ts';
import { CallError } from '../../peers/calls.ts';
import { Topic } from '../../peers/topics.ts';
import { confirmed } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { Latch } from '../../segment/gates.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { NodeContext } from '../context.ts';
import type { LogSlot } from '../logs/opener.ts';
import type { Replicas } from '../logs/replicas.ts';
import { CatalogLoan, lend } from './catalog-loan.ts';
import { decodeAnswer, decodeRequest, encodeAnswer, encodeRequest } from './ports.ts';
import type { CatalogAnswer, CatalogRequest, ClusterPeers } from './ports.ts';
import { Proposals } from './proposals.ts';

/** How long the leader may take for one change. */
const ASK_MS = 5_000;
const LONELY_MS = 10_000;

/** What those look at who act on the catalog. */
export interface ClusterParts {
  readonly context: NodeContext;
  readonly replicas: Replicas;
  readonly own: OwnCatalog;
  readonly peers: ClusterPeers;
}

/** Tells when it has changed, because nobody else sees when a replica applies something. */
class LiveCatalog extends Catalog {
  readonly #changed: () => void;
  readonly #changedLogs: Set<Id>;

  constructor(changed: () => void, changedLogs: Set<Id>) {
    super();
    this.#changed = changed;
    this.#changedLogs = changedLogs;
  }

  override putLog(log: CatalogLog): CatalogLog {
    this.#changedLogs.add(log.uid);
    return super.putLog(log);
  }

  override apply(bytes: Buffer, index: number, timeMs: number): Outcome {
    const outcome = super.apply(bytes, index, timeMs);
    this.#changed();
    return outcome;
  }
}

export class OwnCatalog {
  /** The replica of `$cluster` here; set before anything is asked. */
  slot: LogSlot | null = null;
  /** Turns requests into commands; only called on the leader. */
  decide: (request: CatalogRequest) => Command | Outcome = () => ({ ok: false, code: ErrorCode.NO_LEADER, options: {} });
  /** Called in a later turn after the catalog has changed. */
  onChange: () => void = () => {};
  /** Logs that have changed. The keeper takes them out when it has nothing more to do for them. */
  readonly changedLogs = new Set<Id>();
  readonly #context: NodeContext;
  readonly #peers: ClusterPeers;
  readonly #loan: CatalogLoan;
  readonly #proposals = new Proposals();
  #known: Catalog = new Catalog();
  #confirmed: Catalog | null = null;
  /** Versions of the catalogs before this one. */
  #versionsBefore = 0;
  /** When a leader was known last. */
  #ledMs: number;
  /** Who was asked last while none was. */
  #turn = 0;
  #pinned: LogReplica | null = null;
  /** Released when something was applied, and at each tick. */
  readonly #moved = new Latch();
  #isTold = false;

  constructor(context: NodeContext, peers: ClusterPeers) {
    this.#context = context;
    this.#peers = peers;
    this.#loan = new CatalogLoan(peers, () => this.newMachine(), () => this.#tell());
    this.#ledMs = context.clock.monotonicMs();
  }

  /** The state machine for an opening of the replica. */
  newMachine(): Catalog {
    return new LiveCatalog(() => this.#tell(), this.changedLogs);
  }

  #tell(): void {
    if (this.#isTold) return;
    this.#isTold = true;
    this.#context.defer(() => {
      this.#isTold = false;
      this.#moved.release();
      this.onChange();
    });
  }

  /** As this node knows it. While its replica is opened anew or begins empty, that is the state from before. */
  get catalog(): Catalog {
    const state = this.replica?.state;
    const machine = this.#loan.newerThan(state?.appliedIndex ?? 0) ?? (state?.machine as Catalog | undefined);
    if (machine !== undefined && machine !== this.#known && (machine.clusterId !== '' || this.#known.clusterId === '')) {
      this.#versionsBefore += this.#known.version + 1;
      this.#known = machine;
    }
    return this.#known;
  }

  /** It was opened anew and not confirmed since, so it may be older than one that this node has acted on. */
  get mayHaveGoneBack(): boolean {
    return this.#confirmed !== this.catalog;
  }

  /** Rises with every change of `catalog`. */
  get version(): number {
    return this.catalog.version + this.#versionsBefore;
  }

  /** For so long no leader was heard of that the others may have another replica of this node in mind. */
  get isLonely(): boolean {
    return this.#context.clock.monotonicMs() - this.#ledMs > LONELY_MS;
  }

  /** There is no replica here that could hear of changes, and there will be none under its id. */
  get isLost(): boolean {
    return this.slot === null || this.slot.isCorrupt || isLost(this.replica);
  }

  get replica(): LogReplica | null {
    return this.slot?.replica ?? null;
  }

  get leads(): boolean {
    return this.replica?.condition.writes === 0;
  }

  /** The node that leads the catalog; '' = none known. */
  get leaderNode(): string {
    const { replica } = this;
    return replica === null ? '' : this.leads ? this.#context.raft.nodeId : replica.group.core.leaderNode;
  }

  tick(): void {
    const { replica } = this;
    this.#moved.release();
    if (this.leaderNode !== '') this.#ledMs = this.#context.clock.monotonicMs();
    const { space, diskHealth } = this.#context;
    const hasDiskStopped = diskHealth.hadError && replica?.group.core.serving === 'stopped';
    if ((space.isExhausted || diskHealth.isStuck || hasDiskStopped) && replica?.condition.writes === ErrorCode.NOT_LEADER) {
      this.#loan.renew(this.#context.clock.monotonicMs(), this.leaderNode, replica.state.appliedIndex);
    }
    if (replica === this.#pinned) return;
    // It is always needed, so it is never closed for another log.
    this.#pinned = replica;
    replica?.pin();
    if (replica !== null) this.#tell();
  }

  /** Resolves when `isDone` holds for the catalog of this node. Rejects with ProtocolError TIMEOUT. */
  async until(isDone: (catalog: Catalog) => boolean, deadlineMs: number): Promise<void> {
    while (!isDone(this.catalog)) {
      if (this.#context.clock.monotonicMs() >= deadlineMs) throw new ProtocolError(ErrorCode.TIMEOUT, { message: 'the cluster did not finish the change in time' });
      await this.#moved.wait();
    }
  }

  /** Resolves when the catalog here includes all that was committed before the call. Rejects with ProtocolError. */
  async refresh(deadlineMs: number): Promise<void> {
    await this.ask({ ask: 'read' }, deadlineMs);
  }

  /**
   * Asks the leader, wherever it is, until it answers. Rejects with ProtocolError: what the catalog refuses, or NO_LEADER
   * after the deadline.
   */
  async ask(request: CatalogRequest, deadlineMs: number): Promise<Extract<Outcome, { ok: true }>> {
    const { index, outcome } = await this.order(request, deadlineMs);
    // A state that has skipped damaged entries has their index, but not what they said.
    const isApplied = (): boolean => this.replica?.condition.stateReads === 0 && this.replica.state.appliedIndex >= index;
    await this.until(() => isApplied() || this.#loan.index >= index, deadlineMs);
    this.#confirmed = this.catalog;
    return outcome;
  }

  /** The same, but this node may not have heard of the change yet. */
  async order(request: CatalogRequest, deadlineMs: number): Promise<{ index: number; outcome: Extract<Outcome, { ok: true }> }> {
    const { clock } = this.#context;
    let reason = '';
    for (;;) {
      try {
        const { index, outcome } = this.leads ? await this.#serve(request) : await this.#askLeader(request);
        if (outcome.ok) return { index, outcome };
        if (outcome.code !== ErrorCode.NO_LEADER) throw new ProtocolError(outcome.code, outcome.options);
        reason = outcome.options.message ?? '';
      } catch (error) {
        if (error instanceof ProtocolError && !isPassing(error)) throw error;
        if (!(error instanceof CallError || error instanceof ProtocolError)) throw error;
        reason = error.message;
      }
      if (clock.monotonicMs() >= deadlineMs) throw new ProtocolError(ErrorCode.NO_LEADER, { message: `the cluster cannot decide now: ${reason}` });
      await this.#moved.wait();
    }
  }

  async #askLeader(request: CatalogRequest): Promise<CatalogAnswer> {
    const leaderNode = (this.isLost ? '' : this.leaderNode) || this.#anyNode();
    if (leaderNode === '' || leaderNode === this.#context.raft.nodeId) throw new ProtocolError(ErrorCode.NO_LEADER, { message: 'nobody leads the catalog' });
    return decodeAnswer(await this.#peers.ask(leaderNode, Topic.CATALOG, encodeRequest(request), ASK_MS));
  }

  /** While nobody tells who leads, all are asked in turn. */
  #anyNode(): Id {
    const nodes = this.#peers.list().filter(({ alive }) => alive);
    return nodes[this.#turn++ % nodes.length]?.nodeId ?? '';
  }

  /** Answers another node. Rejects when this one does not lead. */
  async answer(question: Buffer): Promise<Buffer> {
    if (!this.leads) throw new Error('this node does not lead the catalog');
    const request = decodeRequest(question);
    return lend(request, this.replica!) ?? encodeAnswer(await this.#serve(request));
  }

  async #serve(request: CatalogRequest): Promise<CatalogAnswer> {
    const replica = this.replica!;
    let decided = request.ask === 'read' ? NOTHING : this.decide(request);
    if ('ok' in decided) {
      // A refusal, too, is worth something only if this node still leads, and has applied all earlier entries.
      await confirmed(replica);
      if (request.ask !== 'read') decided = this.decide(request);
    }
    const outcome = 'ok' in decided ? decided : await this.#proposals.propose(replica, decided);
    return { outcome, index: replica.state.appliedIndex };
  }

  /** Proposes a command here. Rejects with ProtocolError when this node does not lead. */
  async propose(command: Command): Promise<Outcome> {
    const { replica } = this;
    if (replica === null) throw new ProtocolError(ErrorCode.NOT_LEADER);
    return this.#proposals.propose(replica, command);
  }
}

/** It has forgotten what it promised. So has a stopped one that knows of no other voter, though another one leads. */
export function isLost(replica: LogReplica | null): boolean {
  if (replica === null) return false;
  const { serving, isSoleVoter } = replica.group.core;
  return serving === 'lost' || (serving === 'stopped' && isSoleVoter && replica.condition.writes === ErrorCode.NOT_LEADER);
}

const NOTHING: Outcome = { ok: true, log: null };

/** The outcome may come after another election. */
function isPassing({ status }: ProtocolError): boolean {
  return status === ErrorCode.NO_LEADER || status === ErrorCode.NOT_LEADER || status === ErrorCode.LEADERSHIP_LOST || status === ErrorCode.SHUTTING_DOWN;
}

// Determines whether this node's history is the authoritative one. It calls the addresses of unreachable
// members, responds to such calls, and retires the node when catalog/meeting.ts requires it.
//
// Invariant: a retired node acknowledges nothing and calls no other node, even after a restart, until
// `sidelog recover` is run.
import type { Catalog } from '../../catalog/catalog.ts';
import { type Call, type CallAnswer, judgeCall, provesRemoval, standingIn } from '../../catalog/meeting.ts';
import type { Id, NodeFacts } from '../../catalog/types.ts';
import { DiskError } from '../../index/disk.ts';
import { CallError } from '../../peers/calls.ts';
import type { PeerNode } from '../../peers/peers.ts';
import { explainStanding, keepStanding, type Retirement, readStanding } from '../standing-note.ts';
import type { StandingNote } from '../standing-note.ts';
import type { ClusterParts } from './own-catalog.ts';

/**
 * The delay before an unreachable member's address is first checked for a split brain. It is short enough
 * that no election can finish first. Later checks use CALL_EVERY_MS.
 */
const FIRST_CALL_MS = 100;
const CALL_EVERY_MS = 1_000;
const CALL_TIMEOUT_MS = 2_000;
/**
 * How long a restored node refuses writes, so that its former cluster can contact it if that cluster is still
 * running. The time covers an election and two contact attempts.
 */
const LISTEN_MS = 3_000;
/** How long writes stay suspended after a former member's last call. The time covers one failed call. */
const SUSPEND_MS = 5_000;
const REPORT_EVERY_MS = 60_000;
const STORE_EVERY_MS = 1_000;

/** This node's history, as recorded in `node.json`. */
export interface NodePast {
  readonly starts: readonly string[];
  readonly formerNodeIds?: readonly Id[] | undefined;
  /** The index of a catalog entry that lists this node, as reported by the cluster when the node joined. */
  readonly joinedIndex?: number | undefined;
}

export class Standing {
  /** Called when the node starts or stops refusing requests. */
  onChange: () => void = () => {};
  readonly #parts: ClusterParts;
  readonly #self: () => NodeFacts;
  readonly #past: NodePast;
  #note: StandingNote | null = null;
  #storedNote: StandingNote | null = null;
  #storing: Promise<void> | null = null;
  #storeAtMs = -Infinity;
  #listensUntilMs: number | null = null;
  /** Set while a former member without a leader calls this node. It is never stored. */
  #suspension: { readonly reason: string; readonly untilMs: number } | null = null;
  /** Set while `--join` may lead to another cluster. It is never stored. */
  #joinRefusal = '';
  #reportAtMs = -Infinity;
  /** When to call each unreachable member next. The value is Infinity while a call is in progress. */
  #callAtMs = new Map<Id, number>();

  constructor(parts: ClusterParts, self: () => NodeFacts, past: NodePast) {
    this.#parts = parts;
    this.#self = self;
    this.#past = past;
  }

  /** Loads the file that records whether this node was retired or restored. Rejects with DiskError. */
  async begin(): Promise<void> {
    this.#storedNote = await readStanding(this.#parts.context.disk);
    if (this.#storedNote !== null) this.#take(this.#storedNote);
  }

  get isListening(): boolean {
    return this.#note?.state === 'restored';
  }

  get isRetired(): boolean {
    return this.#note !== null && !this.isListening;
  }

  /** A human-readable reason why writes are refused, or '' if they are accepted. */
  get writeRefusal(): string {
    return this.#note === null
      ? (this.#suspension?.reason ?? this.#joinRefusal)
      : explainStanding(this.#note);
  }

  /**
   * Why all client requests are refused, or '' if reads are served. A retired node serves reads only when
   * started at a different address.
   */
  get refusal(): string {
    const note = this.#note;
    if (note === null) return '';
    return 'address' in note && note.address !== this.#self().address ? '' : this.writeRefusal;
  }

  /** Refuses writes because of `--join`, or accepts them again if `reason` is ''. Returns whether the reason is new. */
  refuseWrites(reason: string): boolean {
    if (reason === this.#joinRefusal) return false;
    this.#joinRefusal = reason;
    this.onChange();
    return true;
  }

  tick(nowMs: number): void {
    if (this.isListening) {
      // The listening period starts at the first tick, when the port is open.
      this.#listensUntilMs ??= nowMs + LISTEN_MS;
      if (nowMs >= this.#listensUntilMs) this.#take(null);
    }
    if (this.#suspension !== null && nowMs >= this.#suspension.untilMs) {
      this.#suspension = null;
      this.onChange();
    }
    if (nowMs >= this.#storeAtMs) this.#store();
    const unheard = this.#parts.peers.unheard();
    if (unheard.length === 0 && this.#callAtMs.size === 0) return;
    const callAt = ({ nodeId }: PeerNode): number => this.#callAtMs.get(nodeId) ?? nowMs + FIRST_CALL_MS;
    this.#callAtMs = new Map(unheard.map((node) => [node.nodeId, callAt(node)]));
    for (const node of unheard) if (nowMs >= callAt(node)) void this.#call(node);
  }

  /** Resolves when the note is on disk, or when a final attempt to write it has failed. */
  async stop(): Promise<void> {
    await this.#storing;
    this.#store();
    await this.#storing;
  }

  async #call({ nodeId, name, address }: PeerNode): Promise<void> {
    const { own, peers, context } = this.#parts;
    const call: Call = {
      kind: 'call',
      clusterId: context.raft.clusterId,
      address: this.#self().address,
      hasLeader: own.leaderNode !== '' && own.leaderNode !== nodeId,
      expected: { nodeId, name, address, start: peers.startOf(nodeId) },
    };
    this.#callAtMs.set(nodeId, Infinity);
    try {
      const bytes = await peers.askAt(address, Buffer.from(JSON.stringify(call)), CALL_TIMEOUT_MS);
      const answer = JSON.parse(bytes.toString()) as CallAnswer;
      const joinedIndex = this.#past.joinedIndex ?? own.catalog.nodes.get(context.raft.nodeId)?.generation;
      if (answer.isRecovered === true) this.#retire('superseded', address);
      else if (provesRemoval(call, answer, joinedIndex ?? null)) this.#retire('removed', address);
    } catch (error) {
      // The peer connections already report why a node is unreachable. A malformed response proves nothing.
      const isSenseless = error instanceof SyntaxError || error instanceof TypeError;
      if (!(error instanceof CallError || isSenseless)) throw error;
    }
    if (this.#callAtMs.has(nodeId)) this.#callAtMs.set(nodeId, context.clock.monotonicMs() + CALL_EVERY_MS);
  }

  /** Responds to a call from a fully authenticated node. */
  answer(caller: Pick<PeerNode, 'nodeId' | 'name'>, call: Call): CallAnswer {
    const { own, context } = this.#parts;
    const { clusterId } = context.raft;
    const { starts, formerNodeIds = [] } = this.#past;
    const isOnlyVoter = !own.isLost && own.replica?.group.core.isSoleVoter === true;
    const meeting = judgeCall(call, { ...this.#self(), clusterId, starts, formerNodeIds, isOnlyVoter });
    if (meeting === 'give-way') this.#retire('gave-way', String(call.address));
    if (meeting === 'suspend-writes') this.#suspendWrites(caller.name, call);
    if (meeting === 'report') this.#report(caller.name, call, 'nothing is stopped');
    const entry = meeting === 'same-history' ? this.#entryOf(caller.nodeId) : undefined;
    return { kind: 'member', clusterId, isRecovered: meeting === 'recovered', entry };
  }

  #entryOf(nodeId: Id): CallAnswer['entry'] {
    const { replica } = this.#parts.own;
    // A catalog that has skipped damaged entries has advanced its index without applying their content.
    if (replica?.condition.stateReads !== 0 || replica.group.core.serving === 'stopped') return undefined;
    const { machine, appliedIndex } = replica.state;
    const standing = standingIn(machine as Catalog, nodeId);
    return { standing, index: appliedIndex, starts: this.#past.starts };
  }

  #suspendWrites(peer: string, call: Call): void {
    const wasSuspended = this.#suspension !== null;
    const reason =
      `this node accepts no writes while ${peer} at ${call.address} expects a member of its own cluster here. ` +
      `To continue with this node's data, stop ${peer} and start it with an empty --data-dir. ` +
      `To keep the cluster of ${peer}, start its other nodes and replace this one`;
    this.#suspension = { reason, untilMs: this.#parts.context.clock.monotonicMs() + SUSPEND_MS };
    this.#report(peer, call, 'this node refuses writes until the calls end');
    if (!wasSuspended) this.onChange();
  }

  #report(peer: string, { address, clusterId, expected }: Call, effect: string): void {
    const { clock, logEvent } = this.#parts.context;
    if (clock.monotonicMs() < this.#reportAtMs) return;
    this.#reportAtMs = clock.monotonicMs() + REPORT_EVERY_MS;
    logEvent('warn', 'called by a node with another history', {
      peer,
      address,
      clusterId,
      expects: `${expected.name} at ${expected.address}`,
      effect: `${effect}: check which of the two runs on the wrong data directory, and stop it`,
    });
  }

  #retire(state: Retirement['state'], peer: string): void {
    if (!this.isRetired) this.#take({ state, address: this.#self().address, peer });
  }

  #take(note: StandingNote | null): void {
    const { peers, context } = this.#parts;
    this.#note = note;
    if (this.isRetired) {
      peers.withdraw();
      context.logEvent('error', 'node is out of service', { reason: this.writeRefusal });
    }
    this.onChange();
    this.#store();
  }

  /**
   * Writes the note to disk. If the write fails, the note still applies in this process, and the write is
   * retried until it succeeds.
   */
  #store(): void {
    const note = this.#note;
    if (note === this.#storedNote || this.#storing !== null) return;
    const { disk, clock, logEvent } = this.#parts.context;
    const stored = (): void => {
      this.#storedNote = note;
    };
    const failed = (error: unknown): void => {
      if (!(error instanceof DiskError)) throw error;
      const isFirst = this.#storeAtMs === -Infinity;
      if (isFirst) logEvent('warn', 'standing not stored yet', { reason: error.message });
      this.#storeAtMs = clock.monotonicMs() + STORE_EVERY_MS;
    };
    this.#storing = keepStanding(disk, note)
      .then(stored, failed)
      .finally(() => {
        this.#storing = null;
      });
  }
}

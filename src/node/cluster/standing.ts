// Whether this node's history is the one that counts. It calls the addresses of members that it does not hear,
// answers such calls, and retires the node where catalog/meeting.ts says so.
//
// Invariant: a retired node acks nothing and calls nobody, also after a restart, until `sidelog recover`.
import type { Catalog } from '../../catalog/catalog.ts';
import { type Call, type CallAnswer, judgeCall, provesRemoval, standingIn } from '../../catalog/meeting.ts';
import type { Id, NodeFacts } from '../../catalog/types.ts';
import { DiskError } from '../../index/disk.ts';
import { CallError } from '../../peers/calls.ts';
import type { PeerNode } from '../../peers/peers.ts';
import { explainStanding, keepStanding, type Retirement, readStanding } from '../standing-note.ts';
import type { StandingNote } from '../standing-note.ts';
import type { ClusterParts } from './own-catalog.ts';

/** A member that is not heard is called before an election could end, and then this often. */
const FIRST_CALL_MS = 100;
const CALL_EVERY_MS = 1_000;
const CALL_TIMEOUT_MS = 2_000;
/** A restored directory listens for so long before its first ack: time for an election and two calls. */
const LISTEN_MS = 3_000;
const REPORT_EVERY_MS = 60_000;
const STORE_EVERY_MS = 1_000;

/** What `node.json` tells of this node's past. */
export interface NodePast {
  readonly starts: readonly string[];
  readonly formerNodeIds?: readonly Id[] | undefined;
  /** The index of a catalog entry that lists it, as the cluster told when it joined. */
  readonly joinedIndex?: number | undefined;
}

export class Standing {
  /** Called when the node begins or ends to refuse requests. */
  onChange: () => void = () => {};
  readonly #parts: ClusterParts;
  readonly #self: () => NodeFacts;
  readonly #past: NodePast;
  #note: StandingNote | null = null;
  #storedNote: StandingNote | null = null;
  #storing: Promise<void> | null = null;
  #storeAtMs = -Infinity;
  #listensUntilMs: number | null = null;
  #reportAtMs = -Infinity;
  /** When each member that is not heard is called next; Infinity while a call is under way. */
  #callAtMs = new Map<Id, number>();

  constructor(parts: ClusterParts, self: () => NodeFacts, past: NodePast) {
    this.#parts = parts;
    this.#self = self;
    this.#past = past;
  }

  /** Reads the note of an earlier start. Rejects with DiskError. */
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

  /** Why no write is taken, for people; '' = they are. */
  get writeRefusal(): string {
    return this.#note === null ? '' : explainStanding(this.#note);
  }

  /** Why no client is served at all; '' = reads are. A retired node is read out at another address. */
  get refusal(): string {
    const note = this.#note;
    if (note === null) return '';
    return 'address' in note && note.address !== this.#self().address ? '' : this.writeRefusal;
  }

  tick(nowMs: number): void {
    if (this.isListening) {
      // Counted from the first tick, when the port is open.
      this.#listensUntilMs ??= nowMs + LISTEN_MS;
      if (nowMs >= this.#listensUntilMs) this.#take(null);
    }
    if (nowMs >= this.#storeAtMs) this.#store();
    const unheard = this.#parts.peers.unheard();
    if (unheard.length === 0 && this.#callAtMs.size === 0) return;
    const callAt = ({ nodeId }: PeerNode): number => this.#callAtMs.get(nodeId) ?? nowMs + FIRST_CALL_MS;
    this.#callAtMs = new Map(unheard.map((node) => [node.nodeId, callAt(node)]));
    for (const node of unheard) if (nowMs >= callAt(node)) void this.#call(node);
  }

  /** Resolves when the note is on disk, or the disk has refused it once more. */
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
      // Why a node cannot be reached is told by its connections. An answer that makes no sense is no evidence.
      const isSenseless = error instanceof SyntaxError || error instanceof TypeError;
      if (!(error instanceof CallError || isSenseless)) throw error;
    }
    if (this.#callAtMs.has(nodeId)) this.#callAtMs.set(nodeId, context.clock.monotonicMs() + CALL_EVERY_MS);
  }

  /** Answers the call of a node that has given every proof. */
  answer(caller: Pick<PeerNode, 'nodeId' | 'name'>, call: Call): CallAnswer {
    const { own, context } = this.#parts;
    const { clusterId } = context.raft;
    const { starts, formerNodeIds = [] } = this.#past;
    const isOnlyVoter = !own.isLost && own.replica?.group.core.isSoleVoter === true;
    const meeting = judgeCall(call, { ...this.#self(), clusterId, starts, formerNodeIds, isOnlyVoter });
    if (meeting === 'give-way') this.#retire('gave-way', String(call.address));
    if (meeting === 'report') this.#report(caller.name, call);
    const entry = meeting === 'same-history' ? this.#entryOf(caller.nodeId) : undefined;
    return { kind: 'member', clusterId, isRecovered: meeting === 'recovered', entry };
  }

  #entryOf(nodeId: Id): CallAnswer['entry'] {
    const { replica } = this.#parts.own;
    // A catalog that has skipped damaged entries has their index, but not what they said.
    if (replica?.condition.stateReads !== 0 || replica.group.core.serving === 'stopped') return undefined;
    const { machine, appliedIndex } = replica.state;
    const standing = standingIn(machine as Catalog, nodeId);
    return { standing, index: appliedIndex, starts: this.#past.starts };
  }

  #report(peer: string, { address, clusterId, expected }: Call): void {
    const { clock, logEvent } = this.#parts.context;
    if (clock.monotonicMs() < this.#reportAtMs) return;
    this.#reportAtMs = clock.monotonicMs() + REPORT_EVERY_MS;
    logEvent('warn', 'called by a node with another history', {
      peer,
      address,
      clusterId,
      expects: `${expected.name} at ${expected.address}`,
      effect: 'nothing is stopped: check which of the two runs on the wrong data directory, and stop it',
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

  /** A note that the disk does not take holds in this process, and is written again until it does. */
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

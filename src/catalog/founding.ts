// Decides which node founds a new cluster when several start with the same flags (`--join ALL --bootstrap-expect N`), so
// that exactly one does. All others join it. A pure state machine: joining.ts asks the addresses, and stores `record`
// before anything that follows from it is said.
//
// The node that has logs proposes {cluster id, N node ids}, because it could not join; where all are empty, the one with
// the lowest id does; where two have logs, nobody does. Each node promises itself to one proposal, on disk. The
// proposer founds when it has the promises of all N, and withdraws when one of them was silent for a minute, which
// frees the others.
//
// Invariants: a node is promised to at most one proposal that may still be founded. Only the proposer decides what
// becomes of its proposal, once, and the decision is on disk before it is told. A node that hears of a cluster joins it
// and never founds: a wiped node that is started with its old flags would begin a second history at a known address.
import type { Id } from './types.ts';

/** A proposal is withdrawn when one of its nodes was silent for this time. */
const SILENT_MS = 60_000;
/** Nothing is proposed before each address has answered, or had this time to do so: there may be a cluster already. */
const FIRST_LOOK_MS = 3_000;
/** Nodes heard within this time may found a cluster together. */
const HEARD_MS = 10_000;

export interface Proposal {
  readonly clusterId: Id;
  readonly proposer: Id;
  /** Grows with each proposal of this node, because an older answer of it may come late. */
  readonly round: number;
  /** All N, ascending. */
  readonly nodes: readonly Id[];
}

/** What a node in no cluster keeps on disk. */
export interface FoundingRecord {
  /** To another node's proposal. */
  readonly promise: Proposal | null;
  /** Its own last one. */
  readonly own: { readonly proposal: Proposal; readonly state: 'open' | 'founded' | 'withdrawn' } | null;
}

export const NO_RECORD: FoundingRecord = { promise: null, own: null };

export type FoundingQuestion =
  | { readonly kind: 'look' }
  | { readonly kind: 'promise'; readonly proposal: Proposal };

export type FoundingAnswer =
  /** It belongs to a cluster, which can be joined there. For `mayYield`, see other-cluster.ts. */
  | { readonly kind: 'member'; readonly clusterId: Id; readonly hasLeader?: boolean; readonly mayYield?: boolean }
  /** It is in no cluster either. `expect` 0 = it never founds one. */
  | { readonly kind: 'waiting'; readonly nodeId: Id; readonly expect: number; readonly own: FoundingRecord['own']; readonly hasLogs?: boolean }
  | { readonly kind: 'promised'; readonly nodeId: Id; readonly clusterId: Id };

export type FoundingStep =
  | { readonly kind: 'join'; readonly address: string }
  | { readonly kind: 'found'; readonly clusterId: Id }
  | { readonly kind: 'store'; readonly record: FoundingRecord }
  | { readonly kind: 'ask'; readonly questions: readonly { readonly address: string; readonly question: FoundingQuestion }[] };

/** A cluster, and the member at whose address it answered last. */
export interface HeardCluster {
  readonly address: string;
  readonly clusterId: Id;
  readonly hasLeader: boolean;
  readonly ms: number;
}

interface Heard {
  readonly address: string;
  readonly hasLogs: boolean;
  readonly nodeId: Id;
  readonly expect: number;
  readonly own: FoundingRecord['own'];
  ms: number;
}

export interface FoundingOptions {
  readonly nodeId: Id;
  /** Nodes that found a cluster; 0 = this node only joins. */
  readonly expect: number;
  /** Its directory has something that a join would refuse to forget. */
  readonly hasLogs?: boolean;
  readonly addresses: readonly string[];
  readonly record: FoundingRecord;
  readonly newClusterId: () => Id;
  readonly nowMs: number;
}

export class Founding {
  record: FoundingRecord;
  /** Where to ask; what names stand for may change at any time. */
  addresses: readonly string[];
  /** A member of a cluster has expected another node at this address: this one has probably lost its disk. */
  isSought = false;
  readonly #options: FoundingOptions;
  readonly #heard = new Map<string, Heard>();
  /** Node ids that have promised themselves to the own proposal, and since when each of it is silent. */
  readonly #promised = new Set<Id>();
  readonly #heardMs = new Map<Id, number>();
  readonly #answered = new Set<string>();
  readonly #members = new Map<string, HeardCluster>();
  /** Where a member has answered since the last attempt to join. */
  #member = '';

  constructor(options: FoundingOptions) {
    this.#options = options;
    this.record = options.record;
    this.addresses = options.addresses;
    for (const nodeId of options.record.own?.proposal.nodes ?? []) this.#heardMs.set(nodeId, options.nowMs);
  }

  /** Another node that is in no cluster asks. What `record` is afterwards must be on disk before the answer leaves. */
  answer(question: FoundingQuestion, nowMs: number): FoundingAnswer {
    const { nodeId, expect, hasLogs = false } = this.#options;
    if (question.kind === 'promise' && this.#mayPromise(question.proposal, nowMs)) {
      this.#heardMs.set(question.proposal.proposer, nowMs);
      // A repeated request changes nothing, so it does not have to wait for another write.
      if (this.record.promise === null) this.record = { ...this.record, promise: question.proposal };
      return { kind: 'promised', nodeId, clusterId: question.proposal.clusterId };
    }
    return { kind: 'waiting', nodeId, expect, own: this.record.own, hasLogs };
  }

  #mayPromise({ clusterId, nodes, proposer }: Proposal, nowMs: number): boolean {
    if (this.#options.hasLogs === true || this.#withLogs(nowMs).some(({ nodeId }) => nodeId !== proposer)) return false;
    const { promise, own } = this.record;
    const isFree = promise === null || promise.clusterId === clusterId;
    return isFree && (own === null || own.state === 'withdrawn') && nodes.includes(this.#options.nodeId);
  }

  heard(address: string, answer: FoundingAnswer, nowMs: number): void {
    this.#answered.add(address);
    if (answer.kind === 'member') {
      const { clusterId, hasLeader = true } = answer;
      this.#members.set(address, { address, clusterId, hasLeader, ms: nowMs });
      this.#heard.delete(address);
      if (hasLeader) this.#member = address;
      return;
    }
    this.#members.delete(address);
    if (answer.nodeId === this.#options.nodeId) return;
    this.#heardMs.set(answer.nodeId, nowMs);
    if (answer.kind === 'waiting') this.#heard.set(address, { hasLogs: false, ...answer, address, ms: nowMs });
    else if (answer.clusterId === this.record.own?.proposal.clusterId) this.#promised.add(answer.nodeId);
  }

  /** The member that was heard does not let this node in now, or is gone: others are asked again. */
  unheard(): void {
    this.#member = '';
  }

  /** Nodes that were heard lately and are in no cluster, for the message that says what is missing. */
  waiting(nowMs: number): readonly Id[] {
    return [...new Set(this.#recent(nowMs).map(({ nodeId }) => nodeId))];
  }

  /** For how long a node has been silent, in milliseconds, counted at most from this node's startup. */
  silentMs(nodeId: Id, nowMs: number): number {
    return nowMs - (this.#heardMs.get(nodeId) ?? this.#options.nowMs);
  }

  /** The clusters that answered lately, each once. */
  clusters(nowMs: number): HeardCluster[] {
    const recent = [...this.#members.values()].filter(({ ms }) => nowMs - ms < HEARD_MS);
    // The last one of a cluster stays, so a member that knows of a leader speaks for it.
    recent.sort((a, b) => Number(a.hasLeader) - Number(b.hasLeader));
    return [...new Map(recent.map((member) => [member.clusterId, member])).values()];
  }

  /** Where a member answered, and nobody else since. Its silence does not mean that its cluster is gone. */
  get formerMember(): string | undefined {
    return this.addresses.find((address) => this.#members.has(address));
  }

  /** The addresses of other nodes that would found a cluster with their logs. */
  foundersWithLogs(nowMs: number): string[] {
    return this.#withLogs(nowMs).map(({ address }) => address);
  }

  #withLogs(nowMs: number): Heard[] {
    const founders = this.#recent(nowMs).filter(({ hasLogs, expect }) => hasLogs && expect > 0);
    return [...new Map(founders.map((founder) => [founder.nodeId, founder])).values()];
  }

  #recent(nowMs: number): Heard[] {
    return [...this.#heard.values()].filter(({ ms }) => nowMs - ms < HEARD_MS);
  }

  /** What comes next. After `store` it is asked again at once, after `ask` when the answers are there. */
  next(nowMs: number): FoundingStep {
    const { own } = this.record;
    if (own?.state === 'founded') return { kind: 'found', clusterId: own.proposal.clusterId };
    const clusters = this.clusters(nowMs);
    if (clusters.length > 1) this.#member = '';
    if (this.#member !== '') return { kind: 'join', address: this.#member };
    const changed = this.#changed(nowMs);
    if (changed !== null) {
      this.record = changed;
      return { kind: 'store', record: changed };
    }
    return { kind: 'ask', questions: this.addresses.map((address) => ({ address, question: this.#question(address) })) };
  }

  /** The record that is to be stored next; null = it stays as it is. */
  #changed(nowMs: number): FoundingRecord | null {
    const { promise, own } = this.record;
    const { nodeId, expect, newClusterId, hasLogs = false } = this.#options;
    const mustNotFound = this.#withLogs(nowMs).length > 0 || this.clusters(nowMs).length > 0 || this.formerMember !== undefined;
    if (own?.state === 'open') {
      const { proposal } = own;
      const others = proposal.nodes.filter((id) => id !== nodeId);
      if (mustNotFound) return { ...this.record, own: { proposal, state: 'withdrawn' } };
      if (others.every((id) => this.#promised.has(id))) return { ...this.record, own: { proposal, state: 'founded' } };
      const isSilent = others.some((id) => nowMs - (this.#heardMs.get(id) ?? nowMs) >= SILENT_MS);
      // With more than N nodes two may propose at once, and each would wait for ever for a promise that the other has.
      const hasRival = !hasLogs && this.#recent(nowMs).some((other) => other.nodeId < nodeId && other.expect === expect && other.own?.state === 'open');
      return isSilent || hasRival ? { ...this.record, own: { proposal, state: 'withdrawn' } } : null;
    }
    if (promise !== null) return this.#isFreed(promise) ? { ...this.record, promise: null } : null;
    const hasLooked = this.addresses.every((address) => this.#answered.has(address)) || nowMs - this.#options.nowMs >= FIRST_LOOK_MS;
    if (expect === 0 || !hasLooked || mustNotFound) return null;
    // It may know no other address, but the nodes of a cluster dial a missing one again and again.
    if (expect === 1 && (this.isSought || nowMs - this.#options.nowMs < FIRST_LOOK_MS)) return null;
    const others = this.#recent(nowMs).filter((other) => other.expect === expect).map((other) => other.nodeId);
    const chosen = [nodeId, ...new Set(others.sort())].slice(0, expect).sort();
    const isFirst = hasLogs || others.every((other) => nodeId < other);
    if (chosen.length < expect || !isFirst) return null;
    this.#promised.clear();
    for (const id of chosen) this.#heardMs.set(id, nowMs);
    return { promise: null, own: { proposal: { clusterId: newClusterId(), proposer: nodeId, round: (own?.proposal.round ?? 0) + 1, nodes: chosen }, state: 'open' } };
  }

  /** A proposer has one open proposal at a time, so a later one shows that this one is over. */
  #isFreed({ proposer, round }: Proposal): boolean {
    return [...this.#heard.values()].some(({ nodeId, own }) => {
      if (nodeId !== proposer || own === null) return false;
      return own.proposal.round > round || (own.proposal.round === round && own.state === 'withdrawn');
    });
  }

  #question(address: string): FoundingQuestion {
    const { own } = this.record;
    const heard = this.#heard.get(address);
    const isWanted = own?.state === 'open' && heard !== undefined && own.proposal.nodes.includes(heard.nodeId) && !this.#promised.has(heard.nodeId);
    return isWanted ? { kind: 'promise', proposal: own.proposal } : { kind: 'look' };
  }
}

// How a node that is in no cluster gets into one: it asks the addresses of `--join` who is there, and founds or joins as
// catalog/founding.ts decides. The port that it listens on, and the way to the others, are in src/wiring/joining.ts.
//
// Invariant: what it promises, founds or joins is on disk before anybody hears of it.
import { Founding, NO_RECORD } from '../../catalog/founding.ts';
import type { FoundingAnswer, FoundingQuestion, FoundingRecord } from '../../catalog/founding.ts';
import type { Id, NodeFacts } from '../../catalog/types.ts';
import type { Disk } from '../../index/disk.ts';
import { CallError } from '../../peers/calls.ts';
import type { LogEvent } from '../../replica/context.ts';
import { agreedAheadMs } from '../time/clock.ts';
import { keepIdentity, versionField, versionOf } from '../identity.ts';
import type { NodeIdentity } from '../identity.ts';
import type { JoinAnswer, JoinQuestion } from './ports.ts';

/** Between two rounds of questions. */
const ROUND_MS = 250;
/** For an answer; a member may have to commit a change of the catalog first. */
const LOOK_MS = 2_000;
const JOIN_MS = 10_000;
/** After this time the log says what is missing, and again every minute. */
const SAY_FIRST_MS = 10_000;
const SAY_EVERY_MS = 60_000;
const SAY_SOUGHT_MS = 1_000;
const SAY_OBSTACLE_MS = 2_000;
/** A founder does not respond while it opens its logs, so only a much longer silence suggests that it is lost. */
const FOUNDER_LOST_MS = 300_000;

/** What a node adds to its answers; older builds say less. */
interface Traits {
  readonly wallMs?: number;
  readonly activeVersionMax?: number;
}

export interface JoiningOptions {
  readonly disk: Disk;
  readonly identity: NodeIdentity;
  /** Where other nodes may be: a name's addresses change. */
  readonly addresses: () => Promise<readonly string[]>;
  /** So many nodes found a cluster; 0 = this one only joins. */
  readonly expect: number;
  /** What this node says of itself. */
  readonly self: () => NodeFacts;
  /** Whether it has a `--policy`. */
  readonly hasPolicy?: boolean;
  /** Its directory has logs that `forgetLogs` would refuse to forget. */
  readonly hasLogs: boolean;
  /** Forgets logs that nobody misses. Rejects when there are others, which would be in no cluster. */
  readonly forgetLogs: () => Promise<void>;
  readonly monotonicMs: () => number;
  readonly wallMs: () => number;
  readonly newId: () => Id;
  readonly pause: (ms: number) => Promise<void>;
  /** Rejects with CallError. */
  readonly ask: (address: string, question: Buffer, timeoutMs: number) => Promise<Buffer>;
  readonly logEvent: LogEvent;
  /** Told after each round of questions. */
  isMissing(what: string): void;
}

export class Joining {
  readonly #options: JoiningOptions;
  readonly #founding: Founding;
  #identity: NodeIdentity;
  #storing: Promise<unknown> = Promise.resolve();
  /** The last write of the founding record that another node's question caused; null if it failed. */
  #answerWrite: { readonly record: FoundingRecord; readonly done: Promise<unknown> } | null = null;
  #saidMs: number;
  /** The last reason why an address gave no answer, by address. */
  readonly #failures = new Map<string, string>();
  /** How far the wall clocks of other nodes are ahead of this one, in milliseconds. */
  readonly #clocks = new Map<Id, number>();
  /** The highest active version that the build of each node understands which has promised itself. */
  readonly #versions = new Map<Id, number>();
  /** Addresses of older builds that are in the way of a founding with this node's logs. */
  readonly #tooOld = new Set<string>();
  /** Why the cluster does not let this node in; '' = it was not asked, or gave no answer. */
  #refusal = '';
  #lastObstacle = '';

  constructor(options: JoiningOptions) {
    const { identity, expect, hasLogs, newId, monotonicMs } = options;
    const nowMs = monotonicMs();
    this.#options = options;
    this.#identity = identity;
    this.#saidMs = nowMs + SAY_FIRST_MS - SAY_EVERY_MS;
    this.#founding = new Founding({ nodeId: identity.nodeId, expect, hasLogs, addresses: [], record: identity.founding ?? NO_RECORD, newClusterId: newId, nowMs });
  }

  /** Resolves when the node belongs to a cluster, and that is on disk. Rejects with DiskError, or with what `forgetLogs` says. */
  async wait(): Promise<NodeIdentity> {
    for (;;) {
      this.#founding.addresses = await this.#options.addresses();
      for (const address of this.#failures.keys()) {
        if (!this.#founding.addresses.includes(address)) this.#failures.delete(address);
      }
      const step = this.#founding.next(this.#options.monotonicMs());
      // A node with logs keeps the cluster id that its clients know.
      if (step.kind === 'found') return this.#keep(this.#options.hasLogs ? {} : { clusterId: step.clusterId });
      if (step.kind === 'store') {
        await this.#keep({ founding: step.record, ...this.#foundingTime(), ...this.#foundingVersion() });
        continue;
      }
      if (step.kind === 'join') {
        const joined = await this.#join(step.address);
        if (joined !== null) return joined;
      } else {
        await Promise.all(step.questions.map(({ address, question }) => this.#look(address, question)));
      }
      this.#sayWhatIsMissing();
      await this.#options.pause(ROUND_MS);
    }
  }

  /** A founder is alone at first, and stamps the first entries of its logs. Its clock may be the wrong one. */
  #foundingTime(): Pick<NodeIdentity, 'foundedMs'> {
    const { own } = this.#founding.record;
    if (own?.state !== 'founded' || this.#options.expect === 1) return {};
    const aheadMs = agreedAheadMs(own.proposal.nodes.map((nodeId) => this.#clocks.get(nodeId) ?? 0));
    return { foundedMs: this.#options.wallMs() + (aheadMs ?? 0) };
  }

  /** A founder with logs keeps its version. An empty one takes the newest that all founding nodes understand. */
  #foundingVersion(): Pick<NodeIdentity, 'activeVersion'> {
    const { own } = this.#founding.record;
    const { hasLogs, self } = this.#options;
    if (own?.state !== 'founded' || hasLogs) return {};
    const others = own.proposal.nodes.filter((nodeId) => nodeId !== this.#identity.nodeId);
    const versions = others.map((nodeId) => this.#versions.get(nodeId) ?? 1);
    return { activeVersion: undefined, ...versionField(Math.min(self().activeVersionMax, ...versions)) };
  }

  /** Resolves when the changes are on disk. Writes run one after another, each with all changes so far. */
  async #keep(changes: Partial<NodeIdentity>): Promise<NodeIdentity> {
    this.#identity = { ...this.#identity, ...changes };
    const stored = this.#storing.then(() => keepIdentity(this.#options.disk, this.#identity));
    this.#storing = stored.catch(() => {});
    return stored;
  }

  async #look(address: string, question: FoundingQuestion): Promise<void> {
    const answer = (await this.#ask(address, question, LOOK_MS)) as (FoundingAnswer & Traits) | null;
    if (answer?.kind === 'promised') this.#versions.set(answer.nodeId, answer.activeVersionMax ?? 1);
    if (answer?.kind === 'promised' && answer.wallMs !== undefined) this.#clocks.set(answer.nodeId, answer.wallMs - this.#options.wallMs());
    this.#tooOld.delete(address);
    if (answer === null) return;
    if (answer.kind === 'waiting' && answer.expect > 0 && this.#options.hasLogs) {
      // A cluster that was founded with it would wait for it, and take no writes.
      if ((answer.activeVersionMax ?? 1) < versionOf(this.#identity)) return void this.#tooOld.add(address);
    }
    this.#founding.heard(address, answer, this.#options.monotonicMs());
  }

  /** Null while the cluster does not let this node in. Rejects with what `forgetLogs` says. */
  async #join(address: string): Promise<NodeIdentity | null> {
    const { self, logEvent, forgetLogs, hasPolicy } = this.#options;
    await forgetLogs();
    const answer = (await this.#ask(address, { kind: 'join', node: self(), hasPolicy }, JOIN_MS)) as JoinAnswer | null;
    if (answer === null) {
      this.#refusal = '';
      this.#founding.unheard();
      return null;
    }
    if (answer.kind === 'refused') {
      // It hardly passes by itself, so people hear of it at once.
      if (this.#refusal !== answer.reason) this.#saidMs = -Infinity;
      this.#refusal = answer.reason;
      this.#founding.unheard();
      return null;
    }
    const { clusterId, replicaId, nodes, index } = answer;
    const { activeVersion } = versionField(answer.activeVersion ?? 1);
    logEvent('info', 'joined a cluster', { clusterId, through: address });
    // The logs of a member come from the catalog, `default` too, and so does its version.
    const joined = { replicaId, nodes };
    return this.#keep({ clusterId, joined, joinedIndex: index, fresh: false, activeVersion });
  }

  async #ask(address: string, question: JoinQuestion, timeoutMs: number): Promise<unknown> {
    try {
      const answer = await this.#options.ask(address, Buffer.from(JSON.stringify(question)), timeoutMs);
      this.#failures.delete(address);
      return JSON.parse(answer.toString('utf8'));
    } catch (error) {
      if (!(error instanceof CallError || error instanceof SyntaxError)) throw error;
      this.#failures.set(address, error.message);
      return null;
    }
  }

  /** A member of a cluster has expected another node at this address. */
  sought(): void {
    // People hear of it within a second, unless it has joined by then.
    if (this.#options.expect === 1 && !this.#founding.isSought) this.#saidMs = this.#options.monotonicMs() + SAY_SOUGHT_MS - SAY_EVERY_MS;
    this.#founding.isSought = true;
  }

  /** Another node that is in no cluster asks. Rejects with an error whose message it gets. */
  async answer(question: Buffer): Promise<Buffer> {
    const asked = JSON.parse(question.toString('utf8')) as JoinQuestion;
    if (asked.kind === 'join') throw new Error('this node is in no cluster yet');
    if (asked.kind === 'call') this.sought();
    const answer = this.#founding.answer(asked.kind === 'call' ? { kind: 'look' } : asked, this.#options.monotonicMs());
    if (answer.kind === 'promised') await this.#keepPromise();
    const { wallMs, self } = this.#options;
    const traits: Traits = { wallMs: wallMs(), activeVersionMax: self().activeVersionMax };
    return Buffer.from(JSON.stringify({ ...answer, ...traits }));
  }

  /**
   * Resolves when the promise is on disk. Repeated requests share one write. If each started its own, a disk that is
   * slower than the founder's timeout would prevent the founding.
   */
  async #keepPromise(): Promise<void> {
    const { record } = this.#founding;
    if (this.#answerWrite?.record !== record) this.#answerWrite = { record, done: this.#keep({ founding: record }) };
    const write = this.#answerWrite;
    try {
      await write.done;
    } catch (error) {
      if (this.#answerWrite === write) this.#answerWrite = null;
      throw error;
    }
  }

  /** What other nodes have, and only a person can get out of the way; '' = nothing. */
  #obstacle(nowMs: number): string {
    const founding = this.#founding;
    const clusters = founding.clusters(nowMs);
    if (clusters.length > 1) {
      const named = clusters.map(({ clusterId, address }) => `${clusterId} at ${address}`).join(' and ');
      return `--join leads to different clusters, ${named}, so it joins none: ` +
        'stop the nodes of the wrong one, or leave their addresses out';
    }
    const member = clusters[0]?.address ?? founding.formerMember;
    if (member !== undefined && clusters.length === 0) return `a cluster exists at ${member}, but it has stopped responding`;
    if (clusters[0]?.hasLeader === false) {
      return `a cluster exists at ${member}, but without a leader it cannot let this node in. ` +
        'Start a majority of its nodes. If their disks are lost, do not wipe the rest: see sidelog recover';
    }
    const old = founding.addresses.filter((address) => this.#tooOld.has(address));
    if (member === undefined && old.length > 0) {
      return `the build at ${old.join(' and ')} is too old to begin a cluster with the logs of this node: ` +
        'install this release there';
    }
    const founders = [...(this.#options.hasLogs ? ['this node'] : []), ...founding.foundersWithLogs(nowMs)];
    if (member !== undefined || founders.length < 2) return '';
    return `${founders.join(' and ')} have logs of their own, and a cluster can begin with those of only one: ` +
      'start the others with an empty --data-dir';
  }

  #missing(nowMs: number): string {
    const { expect } = this.#options;
    const { promise } = this.#founding.record;
    const others = this.#founding.waiting(nowMs);
    const obstacle = this.#obstacle(nowMs);
    if (obstacle !== '') return obstacle;
    if (this.#refusal !== '') return `the cluster does not let this node in: ${this.#refusal}`;
    const [cluster] = this.#founding.clusters(nowMs);
    if (cluster !== undefined) return `the cluster at ${cluster.address} has not admitted this node yet`;
    if (promise !== null && !others.includes(promise.proposer)) {
      if (this.#founding.silentMs(promise.proposer, nowMs) < FOUNDER_LOST_MS) return 'it is waiting for the founding node to finish its startup';
      return `the founding node has been silent for over ${FOUNDER_LOST_MS / 60_000} minutes: check whether it is still starting. ` +
        'Only if it is permanently lost, stop this node and run sidelog cluster abandon';
    }
    if (expect === 1 && this.#founding.isSought) return 'a cluster expects one of its nodes at this address, so no new one is begun: start this node with --join and the addresses of the others';
    // Those that could not be asked may well be in a cluster.
    if (expect === 0 && this.#failures.size > 0) return 'no node that could be asked is in a cluster';
    if (expect === 0) return 'none of these nodes is in a cluster: to begin one, give all its nodes --bootstrap-expect N';
    return `${others.length + 1} of ${expect} nodes are here to begin a cluster`;
  }

  #sayWhatIsMissing(): void {
    const { monotonicMs, logEvent } = this.#options;
    const nowMs = monotonicMs();
    const obstacle = this.#obstacle(nowMs);
    // People hear of it soon, unless it was only an election.
    if (obstacle !== this.#lastObstacle) this.#saidMs = nowMs + SAY_OBSTACLE_MS - SAY_EVERY_MS;
    this.#lastObstacle = obstacle;
    const missing = this.#missing(nowMs);
    const failures = [...this.#failures].map(([address, reason]) => `${address}: ${reason}`).join('; ');
    this.#options.isMissing(failures === '' ? missing : `${missing} (${failures})`);
    if (nowMs - this.#saidMs < SAY_EVERY_MS) return;
    this.#saidMs = nowMs;
    logEvent('warn', 'still in no cluster', { missing, ...(failures === '' ? {} : { failures }) });
  }
}

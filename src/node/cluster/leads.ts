// Spreads leads: now and then a node that leads far more logs than another one passes one on (catalog/leader-steps.ts).
// A node that is out of space, quota or inodes passes on all: it would refuse records that the others have room for.
//
// Invariant: spreading never moves a lead that is young, that an operator has placed, or whose heir would keep writers waiting.
import { leadToPass } from '../../catalog/leader-steps.ts';
import { takesReplicas } from '../../catalog/types.ts';
import type { Id } from '../../catalog/types.ts';
import { Topic } from '../../peers/topics.ts';
import type { RaftGroup } from '../../replica/group/group.ts';
import { Heirs } from './heirs.ts';
import type { ClusterParts } from './own-catalog.ts';
import { reportsStuckDisk } from './ports.ts';

const LOOK_EVERY_MS = 10_000;
const FULL_LOOK_EVERY_MS = 1_000;
const YOUNG_MS = 30_000;
const TELL_MS = 3_000;
/** A node that stops waits so long for the next lead to be taken: some elections. */
const HAND_OVER_MS = 1_000;
/** At once, while time allows: writers wait while their log is handed over, and each election waits for all others. */
const HAND_OVERS_AT_ONCE = 16;

export class Leads {
  readonly #parts: ClusterParts;
  /** Until when the lead of that term stays here, in monotonic milliseconds. */
  readonly #stays = new WeakMap<RaftGroup, { readonly term: number; readonly untilMs: number }>();
  #lookedMs = -Infinity;
  /** While the node stops: the fewest leads that it has had, and since when. */
  #fewest = { count: Infinity, sinceMs: 0 };
  /** How many it had when the stop began, and when that was. */
  #first: { readonly count: number; readonly atMs: number } | null = null;

  constructor(parts: ClusterParts) {
    this.#parts = parts;
  }

  tick(nowMs: number): void {
    const { peers, own: { catalog }, context, replicas } = this.#parts;
    const { isShort, reserveBytes } = context.space;
    if (nowMs - this.#lookedMs < (isShort ? FULL_LOOK_EVERY_MS : LOOK_EVERY_MS)) return;
    this.#lookedMs = nowMs;
    const led = new Map<Id, RaftGroup>();
    for (const { uid, replica } of replicas.slots()) if (replica?.group.office === 'leading') led.set(uid, replica.group);
    for (const group of led.values()) if (this.#stays.get(group)?.term !== group.term) this.#stays.set(group, { term: group.term, untilMs: nowMs + YOUNG_MS });
    // A node that is short of something reports no free bytes, and any other is better than this one then.
    const roomMin = isShort ? 0 : reserveBytes + context.maxBatchBytes;
    const takers = peers.list().filter(({ nodeId, alive, freeBytes }) => alive && (freeBytes ?? 0) > roomMin && takesReplicas(catalog.nodes.get(nodeId)));
    if (isShort) {
      const working = takers.filter(({ nodeId }) => !reportsStuckDisk(peers, nodeId));
      return passAll(led.values(), working.map(({ nodeId }) => nodeId));
    }
    const mayPass = (uid: Id, nodeId: Id): boolean =>
      !peers.impairmentsOf?.(nodeId) &&
      nowMs >= this.#stays.get(led.get(uid)!)!.untilMs &&
      heirOn(led.get(uid)!, nodeId) !== undefined;
    const pass = leadToPass(catalog, context.raft.nodeId, [...led.keys()], new Map(takers.map(({ nodeId, leads }) => [nodeId, leads!])), mayPass);
    if (pass === null) return;
    const group = led.get(pass.uid)!;
    group.transferLeadership(heirOn(group, pass.nodeId)!);
  }

  /**
   * Goes on handing each lead to another voter, so that nobody waits for an election after the stop. True when that is done,
   * or nobody takes the rest; until then it is called again. On a busy host more and more are handed over at once,
   * so that all are under way after half of `withinMs`.
   */
  handOver(withinMs = Infinity): boolean {
    const { replicas, context: { clock } } = this.#parts;
    const led: RaftGroup[] = [];
    for (const { replica } of replicas.slots()) {
      if (replica?.group.office === 'leading' && !replica.group.core.isSoleVoter) led.push(replica.group);
    }
    this.#first ??= { count: led.length, atMs: clock.monotonicMs() };
    const timeUsed = withinMs === 0 ? 1 : Math.min(1, (2 * (clock.monotonicMs() - this.#first.atMs)) / withinMs);
    const mayWait = Math.floor(this.#first.count * (1 - timeUsed));
    const atOnce = Math.max(HAND_OVERS_AT_ONCE, led.length - mayWait);
    let begun = 0;
    const heirs = new Heirs(this.#parts);
    for (const group of led) if (group.transferLeadership(heirs.preferred(group)) !== 'target_not_alive' && ++begun === atOnce) break;
    if (led.length < this.#fewest.count) this.#fewest = { count: led.length, sinceMs: clock.monotonicMs() };
    return led.length === 0 || clock.monotonicMs() - this.#fewest.sinceMs >= HAND_OVER_MS;
  }

  /** The target of a transfer for which the operator has named no node. */
  preferredHeir(group: RaftGroup): number {
    return new Heirs(this.#parts).preferred(group);
  }

  /** An operator has put the lead of a log on that node, in that term. If the node does not hear it, it is a lead like any other. */
  placed(nodeId: Id, uid: Id, term: number): void {
    const { peers, context } = this.#parts;
    const question = Buffer.from(JSON.stringify({ uid, term }));
    if (nodeId === context.raft.nodeId) this.keep(question);
    else peers.ask(nodeId, Topic.KEEP_LEAD, question, TELL_MS).catch(() => {});
  }

  /** Answers what `placed` tells. */
  keep(question: Buffer): Buffer {
    const { uid, term } = JSON.parse(question.toString()) as { uid: Id; term: number };
    const group = this.#parts.replicas.get(uid)?.replica?.group;
    if (group !== undefined) this.#stays.set(group, { term, untilMs: Infinity });
    return Buffer.alloc(0);
  }
}

/** Offers the leads to these nodes in turn. */
function passAll(led: Iterable<RaftGroup>, takers: readonly Id[]): void {
  let turn = 0;
  for (const group of led) {
    const heirs = takers.flatMap((nodeId) => heirOn(group, nodeId) ?? []);
    if (heirs.length > 0) group.transferLeadership(heirs[turn++ % heirs.length]!);
  }
}

/** The replica id of the voter on that node, if it has caught up. */
function heirOn({ core }: RaftGroup, nodeId: Id): number | undefined {
  const voter = core.config.config.voters.find((one) => one.nodeId === nodeId);
  return core.peers.find(({ replicaId, caughtUp }) => replicaId === voter?.replicaId && caughtUp)?.replicaId;
}

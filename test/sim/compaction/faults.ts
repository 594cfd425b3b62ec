// Faults that are aimed at passes. A pass takes a few milliseconds, so the random faults of ../nemesis.ts seldom
// hit one.
import { Copier } from '../../../src/features/compaction/copier.ts';
import { InterruptedError } from '../../../src/features/compaction/run.ts';
import { orderOf } from '../../../src/replica/modules/kafka/record-order.ts';
import type { LogReplica } from '../../../src/replica/replica.ts';
import { LogWrites } from '../../../src/replica/writes.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import type { SimNode } from '../node/sim-node.ts';
import { type Context, replicaOn } from './context.ts';

const SMALL_DISK_BYTES = 5_000_000;
/** A node's reserve on such a disk, which includes the room for copies. */
const RESERVE_BYTES = 2_500_000;
/** Each lost trim extends the deadline of an erasure, so a run would not end without a limit. */
const LOST_TRIMS_MAX = 30;
const TORN_BLOCK_CHANCE = 0.1;

export class PassFaults {
  /** The chance that a leader dies after it has announced a trim, and before the trim itself is on disk. */
  lostTrimChance = 0;
  /** When that last happened, in simulated time. */
  trimLostMs = -Infinity;
  readonly #context: Context;
  readonly #lostTrims = new Set<number>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** Returns a function that ends the loss of trims. */
  install(): () => void {
    const { prototype } = LogWrites;
    const { trimByRetention } = prototype;
    const faults = this;
    prototype.trimByRetention = function (offset) {
      if (!faults.#losesTrim(this, offset)) trimByRetention.call(this, offset);
    };
    return () => void Object.assign(prototype, { trimByRetention });
  }

  /**
   * Lets leaders die with only a part of a block on disk. Like a lost trim, that is too rare otherwise. Returns a
   * function that ends the fault.
   */
  tearBlocks(): () => void {
    const { prototype } = Copier;
    const { append } = prototype;
    const faults = this;
    const { site, stage } = this.#context;
    prototype.append = function (positions) {
      const node = faults.#context.isFaulty ? site.nodes.find(isInsideBlock) : undefined;
      if (node === undefined || !stage.prng.chance(TORN_BLOCK_CHANCE)) return append.call(this, positions);
      const replica = replicaOn(node)!;
      append.call(this, positions.slice(0, stage.prng.next(positions.length + 1)));
      replica.modules.flushNow();
      faults.#crashAfterCommit(node);
      faults.#context.note('torn block');
      // The process counts as dead, so it must accept no further record.
      const stopped = { ...replica.condition, writes: ErrorCode.LOG_STOPPED };
      Object.defineProperty(replica.group, 'condition', { get: () => stopped, set: () => {} });
      throw new InterruptedError();
    };
    return () => void Object.assign(prototype, { append });
  }

  begin(): void {
    const context = this.#context;
    const { prng, scheduler } = context.stage;
    this.lostTrimChance = prng.pick([0, 0.15]);
    const interruptionChance = prng.pick([0, 0.05, 0.2]);
    context.observer.onPassEntry = (leader) => {
      if (!context.isFaulty || !prng.chance(interruptionChance)) return;
      scheduler.after(prng.next(prng.pick([100, 5_000])), () => this.#interrupt(leader));
    };
    const slow = context.plan.slowReads;
    for (const node of context.site.nodes) {
      node.delayDisk = ({ call, path }, proceed) => {
        const isAffected = context.isFaulty && call === 'read' && path.includes(slow.path);
        if (!isAffected || !prng.chance(slow.chance)) return false;
        scheduler.after(prng.next(slow.delayMsMax * 1_000), proceed);
        return true;
      };
    }
  }

  /** The nemesis makes a disk unlimited after each of its own faults, so this must be repeated. */
  limitDisks(): void {
    for (const { disk } of this.#context.site.nodes) {
      disk.totalBytes = Math.min(disk.totalBytes, SMALL_DISK_BYTES);
    }
  }

  /**
   * Leaves the disks small or full, but gives them back their reserves. A follower whose reserve was taken cannot store
   * the copies of a pass, and needs an operator before it can catch up.
   */
  restoreReserves(): void {
    for (const { disk } of this.#context.site.nodes) {
      disk.totalBytes = Math.max(SMALL_DISK_BYTES, disk.usedBytes + RESERVE_BYTES);
    }
  }

  #interrupt(leader: LogReplica): void {
    const { site, stage } = this.#context;
    const { prng, network, scheduler } = stage;
    const node = site.nodes.find((candidate) => replicaOn(candidate) === leader);
    if (node === undefined || node.process?.awake !== true) return;
    const others = site.nodes.filter((other) => other !== node).map(({ name }) => name);
    const kind = others.length === 0 ? 'crash' : prng.pick(['crash', 'partition', 'transfer']);
    this.#context.note(`${kind} during a pass`);
    if (kind === 'crash') {
      node.crash({ mode: prng.pick(['power', 'process'] as const) });
    } else if (kind === 'transfer') {
      leader.group.transferLeadership(prng.pick(leader.group.core.config.config.voters).replicaId);
    } else {
      network.partition([node.name], others, 'both');
      scheduler.after(prng.between(500_000, 3_000_000), () => {
        for (const other of others) {
          network.open(node.name, other);
          network.open(other, node.name);
        }
      });
    }
  }

  /** A torn write can separate a trim from the entry before it, but only at a sector boundary, which is too rare. */
  #losesTrim(writes: LogWrites, offset: number): boolean {
    if (this.#lostTrims.has(offset) || this.#lostTrims.size === LOST_TRIMS_MAX) return false;
    const { site, stage } = this.#context;
    const node = site.nodes.find((candidate) => replicaOn(candidate)?.writes === writes);
    const isAnnounced = node !== undefined && replicaOn(node)!.modules.hasStaged;
    if (!isAnnounced || !stage.prng.chance(this.lostTrimChance)) return false;
    this.#lostTrims.add(offset);
    this.#context.note('lost trim');
    this.#crashAfterCommit(node);
    return true;
  }

  #crashAfterCommit(node: SimNode): void {
    const { process, clock } = node;
    const crash = (): void => {
      this.trimLostMs = this.#context.stage.nowMs;
      if (node.process === process) node.crash({ mode: 'process' });
    };
    void replicaOn(node)!
      .modules.committed(clock.monotonicMs() + 5_000)
      .then(crash, crash);
  }
}

/** Whether the node has just announced copies. */
function isInsideBlock(node: SimNode): boolean {
  const replica = replicaOn(node);
  if (replica === null || !replica.modules.hasStaged) return false;
  return (orderOf(replica.overlay.modules)?.bounds?.copiesEnd ?? 0) > replica.overlay.nextOffset;
}

// Moves leads away from this node when its disk or one of its network paths holds up appends. Raft does not
// do that, because such a leader still sends heartbeats.
//
// Invariants: a lead moves only to a node that reports being better off, so a fault that all nodes share moves
// nothing. All durations exclude pauses of this process.
import type { RaftNode } from '../../raft/node.ts';
import type { Index, Term } from '../../raft/types.ts';
import type { RaftGroup } from '../../replica/group/group.ts';
import { AFTER_MS } from '../disk/disk-health.ts';
import { Impairment } from '../impairments.ts';
import { Heirs } from './heirs.ts';
import type { ClusterParts } from './own-catalog.ts';
import { APART_MS, type Paths } from './paths.ts';

const LOOK_EVERY_MS = 200;
/** A leader's disk may lag this long behind an entry that the other voters have committed. */
const LAG_MS = 3_000;
/**
 * After a stall or a broken path of these durations, a voter that is still recovering from its own fault is a
 * better leader than this node.
 */
const URGENT_STALL_MS = 10_000;
const URGENT_APART_MS = 15_000;
/** The pause between two attempts for one log, because appends wait during a transfer. */
const RETRY_MS = 2_000;

const { DISK_STUCK, DISK_SUSPECT, PATH_BROKEN, PATH_SUSPECT } = Impairment;

/** Why a lead should move, and which impairments rule out an heir. */
interface Need {
  readonly cause: 'disk' | 'path';
  readonly excluded: number;
  readonly mayResign: boolean;
}

/** An index of a leader's log, and when it was recorded. */
interface Mark {
  readonly term: Term;
  readonly index: Index;
  readonly atMs: number;
}

export class Evacuation {
  /** The number of leads that this node has begun to move, by cause. */
  readonly counts = { disk: 0, path: 0 };
  readonly #parts: ClusterParts;
  readonly #paths: Paths;
  /** A committed entry that is not on this disk yet. */
  readonly #lags = new WeakMap<RaftNode, Mark>();
  /** The durable index at the last attempt to move the lead. */
  readonly #attempts = new WeakMap<RaftNode, Mark>();
  /** When a log first lagged since the disk became stuck, which shows that other disks are working. Otherwise null. */
  #laggedSinceMs: number | null = null;
  #lookedMs = 0;

  constructor(parts: ClusterParts, paths: Paths) {
    this.#parts = parts;
    this.#paths = paths;
  }

  tick(): void {
    const { replicas, context } = this.#parts;
    const { nowMs, oldestMs, isStuck } = context.diskHealth;
    if (nowMs - this.#lookedMs < LOOK_EVERY_MS) return;
    if (!isStuck) this.#laggedSinceMs = null;
    // No log can lag while the disk is idle.
    if (oldestMs === 0 && !isStuck && this.#paths.longestMs < APART_MS) return;
    this.#lookedMs = nowMs;
    const before = { ...this.counts };
    let heirs: Heirs | undefined;
    for (const { replica } of replicas.slots()) {
      if (replica?.group.core.role !== 'leader' || replica.group.core.isSoleVoter) continue;
      const need = this.#diskNeed(replica.group.core) ?? this.#pathNeed();
      if (need === null) continue;
      heirs ??= new Heirs(this.#parts);
      if (this.#move(replica.group, need, heirs)) this.counts[need.cause]++;
    }
    for (const cause of ['disk', 'path'] as const) {
      const logs = this.counts[cause] - before[cause];
      if (logs > 0) context.logEvent('warn', 'passing leadership to other nodes', { logs, cause });
    }
  }

  #diskNeed(core: RaftNode): Need | null {
    const { diskHealth } = this.#parts.context;
    const isLagging = this.#isLagging(core);
    if (isLagging) {
      diskHealth.noteLag();
      this.#laggedSinceMs ??= diskHealth.nowMs - LAG_MS;
    }
    const hasLagged = this.#laggedSinceMs !== null;
    const isUrgent = diskHealth.isFailing || diskHealth.oldestMs >= URGENT_STALL_MS;
    // Idle logs move too, or each would hold up its next append.
    const isNeeded = isUrgent || isLagging || (hasLagged && diskHealth.oldestMs >= AFTER_MS.passRequestsOn);
    if (!isNeeded || !this.#canOthersCommit(core, hasLagged)) return null;
    if (isUrgent) return { cause: 'disk', excluded: DISK_STUCK, mayResign: true };
    // An heir with a broken path would soon pass the lead back.
    const ofPaths = this.#paths.longestMs === 0 ? PATH_BROKEN : 0;
    // A series of slow syncs holds up appends as one long stall does.
    const isLasting = diskHealth.nowMs - this.#laggedSinceMs! >= URGENT_STALL_MS;
    return {
      cause: 'disk',
      excluded: DISK_STUCK | (isLasting ? 0 : DISK_SUSPECT) | ofPaths,
      mayResign: false,
    };
  }

  /** Under load the commit index often exceeds the durable index, so this follows one entry at a time. */
  #isLagging(core: RaftNode): boolean {
    const { term, commitIndex, durableIndex } = core;
    const { nowMs } = this.#parts.context.diskHealth;
    const lag = this.#lags.get(core);
    if (lag?.term === term && durableIndex < lag.index) return nowMs - lag.atMs >= LAG_MS;
    if (commitIndex > durableIndex) this.#lags.set(core, { term, index: commitIndex, atMs: nowMs });
    return false;
  }

  /**
   * Whether the other voters can elect a leader without this node, whose vote would wait for its disk. A node
   * that is not heard reports nothing, so it counts only if a lag has shown that other disks are working.
   */
  #canOthersCommit(core: RaftNode, hasLagged: boolean): boolean {
    const { peers } = this.#parts;
    const working = core.peers.filter(({ nodeId, voter, alive }) => {
      const isBehindBrokenPath = Boolean(peers.whyApart?.(nodeId)) && peers.isAlive(nodeId);
      const impairments = peers.impairmentsOf?.(nodeId) ?? (hasLagged || isBehindBrokenPath ? 0 : DISK_STUCK);
      return voter && (alive || isBehindBrokenPath) && (impairments & DISK_STUCK) === 0;
    });
    return working.length * 2 > core.config.config.voters.length;
  }

  #pathNeed(): Need | null {
    const { longestMs } = this.#paths;
    if (longestMs < APART_MS) return null;
    const recovering = longestMs >= URGENT_APART_MS ? 0 : DISK_SUSPECT | PATH_SUSPECT;
    return { cause: 'path', excluded: DISK_STUCK | PATH_BROKEN | recovering, mayResign: false };
  }

  /** Returns true if the lead begins to move. */
  #move(group: RaftGroup, { excluded, mayResign }: Need, heirs: Heirs): boolean {
    const { core } = group;
    const { nowMs } = this.#parts.context.diskHealth;
    const attempt = this.#attempts.get(core);
    const previous = attempt?.term === core.term ? attempt : null;
    if (previous !== null && nowMs - previous.atMs < RETRY_MS) return false;
    const heir = heirs.choose(group, excluded);
    if (heir === null && !mayResign) return false;
    this.#attempts.set(core, { term: core.term, index: core.durableIndex, atMs: nowMs });
    // A transfer cannot finish if the heir needs entries that only a read from this disk could supply.
    const isWaiting = group.office === 'elected' || core.durableIndex < core.lastIndex;
    if (mayResign && isWaiting && previous?.index === core.durableIndex) {
      group.resign();
      return true;
    }
    return heir !== null && group.transferLeadership(heir) === null;
  }
}

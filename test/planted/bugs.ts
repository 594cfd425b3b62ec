// The planted bugs that the simulator looks for (test/sim/mutants.ts says what each is), as changes of the sources. One that
// no longer fits fails the build of the simulator, which names it: adapt `find`, so that the bug is still the same.
import { backupBugs } from './backup-bugs.ts';
import { bucketBugs } from './bucket-bugs.ts';
import { compactionBugs } from './compaction-bugs.ts';
import { corruptionBugs } from './corruption-bugs.ts';
import { damageBugs } from './damage-bugs.ts';
import { remedyBugs } from './remedy-bugs.ts';
import { stallBugs } from './stall-bugs.ts';
import { fairBugs } from './fair-bugs.ts';
import { forwardBugs } from './forward-bugs.ts';
import { kafkaForwardBugs } from './kafka-forward-bugs.ts';
import { groupBugs } from './group-bugs.ts';
import { journalBugs } from './journal-bugs.ts';
import { kafkaBugs } from './kafka-bugs.ts';
import { mirrorBugs } from './mirror-bugs.ts';
import { softPositionBugs } from './soft-position-bugs.ts';
import { mixBugs } from './mix-bugs.ts';
import { operatorBugs } from './operator-bugs.ts';
import { partialBugs } from './partial-bugs.ts';
import { outcomeBugs } from './outcome-bugs.ts';
import type { Patch } from './plant.ts';
import { queueBugs } from './queue-bugs.ts';
import { cronBugs } from './cron-bugs.ts';
import { saturationBugs } from './saturation-bugs.ts';
import { scheduleBugs } from './schedule-bugs.ts';
import { keyBugs } from './key-bugs.ts';
import { keyIndexBugs } from './key-index-bugs.ts';
import { keyStreamBugs } from './key-stream-bugs.ts';
import { orderedBugs } from './ordered-bugs.ts';

export const bugs: readonly Patch[] = [
  ...operatorBugs,
  ...partialBugs,
  ...saturationBugs,
  ...corruptionBugs,
  ...journalBugs,
  ...damageBugs,
  ...remedyBugs,
  ...stallBugs,
  ...groupBugs,
  ...fairBugs,
  ...queueBugs,
  ...outcomeBugs,
  ...scheduleBugs,
  ...cronBugs,
  ...keyBugs,
  ...keyIndexBugs,
  ...keyStreamBugs,
  ...compactionBugs,
  ...orderedBugs,
  ...mirrorBugs,
  ...softPositionBugs,
  ...kafkaBugs,
  ...bucketBugs,
  ...forwardBugs,
  ...kafkaForwardBugs,
  ...backupBugs,
  ...mixBugs,
  { file: 'src/index/offset-index.ts', find: 'new OffsetIndex(file, firstIndex, firstOffset, firstMs, count)',
    replace: "new OffsetIndex(file, firstIndex, firstOffset, firstMs, MUT('index-trusted-by-length') ? file.blockCount * ENTRIES_PER_BLOCK : count)" },
  before('src/index/offset-index.ts', 'if (view.getUint16(12) !== INDEX_VERSION) return false;', "if (MUT('index-trusted-by-length')) return true;"),
  { file: 'src/node/time/clock.ts', find: 'if (Math.abs(aheadMs) <= CLOCK_JUMP_MS) {', replace: "if (Math.abs(aheadMs) <= CLOCK_JUMP_MS || MUT('clock-jump-believed')) {" },
  before('src/node/time/clock.ts', 'this.#silentLeftMs = stored.silentLeftMs;', "if (MUT('clock-at-start-believed')) this.#move(this.#wallMs - stored.nowMs);"),

  { file: 'src/raft/commit.ts', find: 'replicaId === self ? s.log.durableIndex :',
    replace: "replicaId === self ? (MUT('leader-counts-itself-unsynced') ? s.log.lastIndex : s.log.durableIndex) :" },
  // A learner's copy counts where a voter's is missing.
  before('src/raft/commit.ts', 'return reachedByMajority(s.scratch, voters.length);',
    `if (MUT('learner-counted') && voters.length > 0) for (const { replicaId } of s.config.learners) {
      let lowest = 0;
      for (let i = 1; i < voters.length; i++) if (s.scratch[i] < s.scratch[lowest]) lowest = i;
      s.scratch[lowest] = Math.max(s.scratch[lowest], s.peer(replicaId)?.match ?? 0);
    }`),
  { file: 'src/raft/commit.ts', find: 'index < s.termStartIndex)', replace: "(index < s.termStartIndex && !MUT('older-term-committed-by-counting')))" },
  { file: 'src/raft/commit.ts', find: 'assert(s.log.termAt(index) === s.term,', replace: "assert(s.log.termAt(index) === s.term || MUT('older-term-committed-by-counting')," },
  { file: 'src/raft/commit.ts', find: 'Math.min(leaderCommit, s.verifiedIndex)', replace: "Math.min(leaderCommit, MUT('follower-commits-unverified') ? s.log.lastIndex : s.verifiedIndex)" },
  { file: 'src/raft/config-change.ts', find: 'if (s.commitIndex < s.termStartIndex)', replace: "if (s.commitIndex < s.termStartIndex && !MUT('change-before-the-noop'))" },
  { file: 'src/raft/config-change.ts', find: 'if (s.commitIndex < latest.index)', replace: "if (s.commitIndex < latest.index && !MUT('two-changes-at-once'))" },
  before('src/raft/config-change.ts', "if (peer === null || peer.state !== 'replicate' || !isAlive(s, peer)) return false;", "if (MUT('promoted-before-caught-up')) return true;"),
  // Whoever asks for a change looks at the same conditions first.
  { file: 'src/node/cluster/keeper.ts', find: '|| !replica.group.core.configCommitted) return;', replace: "|| (!replica.group.core.configCommitted && !MUT('two-changes-at-once'))) return;" },
  { file: 'src/raft/driver/loop.ts', find: 'const current = generation === this.#log.generation &&',
    replace: "const current = (generation === this.#log.generation || MUT('stale-completion-accepted')) &&" },
  { file: 'src/raft/driver/outputs.ts', find: 'await this.#port.put(term, vote)', replace: "(MUT('vote-not-persisted') ? 'stored' : await this.#port.put(term, vote))" },
  { file: 'src/raft/election.ts', find: '!hearsLeader(s) && s.log.isUpToDate(message.lastIndex, message.lastTerm)',
    replace: "!hearsLeader(s) && (s.log.isUpToDate(message.lastIndex, message.lastTerm) || MUT('vote-for-a-shorter-log'))" },
  { file: 'src/raft/election.ts', find: '(s.vote === NOBODY || s.vote === message.from) && s.log.isUpToDate(message.lastIndex, message.lastTerm)',
    replace: "(s.vote === NOBODY || s.vote === message.from || MUT('second-vote-in-a-term')) && (s.log.isUpToDate(message.lastIndex, message.lastTerm) || MUT('vote-for-a-shorter-log'))" },
  before('src/raft/follower.ts', 'const conflict = firstNew(s, message);',
    `if (message.toIndex < s.log.lastIndex && ((MUT('append-cuts-what-follows') && message.toIndex > s.commitIndex) || MUT('truncate-below-commit'))) {
      s.log.truncateAfter(message.toIndex);
      s.verifiedIndex = Math.min(s.verifiedIndex, message.toIndex);
      s.out.log.push({ kind: 'truncate', afterIndex: message.toIndex, generation: s.log.generation });
    }`),
  before('src/raft/follower.ts', 'return prevIndex <= s.commitIndex || s.log.termAt(prevIndex) === prevTerm;', "if (MUT('append-without-consistency-check')) return prevIndex <= s.log.lastIndex;"),
  { file: 'src/raft/follower.ts', find: 'match: Math.min(s.log.durableIndex,', replace: "match: Math.min(MUT('follower-acks-unsynced') ? s.log.lastIndex : s.log.durableIndex," },
  { file: 'src/raft/follower.ts', find: 'if (message.commitIndex > s.log.lastIndex)', replace: "if (message.commitIndex > s.log.lastIndex && !MUT('follower-commits-unverified'))" },
  { file: 'src/raft/follower.ts', find: 'if (message.commitIndex > s.verifiedIndex)', replace: "if (message.commitIndex > s.verifiedIndex && !MUT('follower-commits-unverified'))" },
  { file: 'src/raft/follower.ts', find: "if (s.role === 'leader') stepDown(s, true);",
    replace: "if (s.role === 'leader' && MUT('leader-cuts-its-log-and-stays')) s.termStartIndex = Math.min(s.termStartIndex, afterIndex); else if (s.role === 'leader') stepDown(s, true);" },
  { file: 'src/raft/log.ts', find: 'if (generation !== this.generation) return false;', replace: "if (generation !== this.generation && !MUT('stale-completion-accepted')) return false;" },
  { file: 'src/raft/log.ts', find: 'if (index > this.terms.lastIndex || this.terms.termAt(index) !== term) return false;',
    replace: "if (MUT('stale-completion-accepted') && index > this.terms.lastIndex) index = this.terms.lastIndex; else if (index > this.terms.lastIndex || this.terms.termAt(index) !== term) return MUT('stale-completion-accepted');" },
  { file: 'src/raft/reads.ts', find: 'const commitIndex = Math.min(s.commitIndex, peer.match);', replace: "const commitIndex = MUT('follower-commits-unverified') ? s.commitIndex : Math.min(s.commitIndex, peer.match);" },
  { file: 'src/raft/reads.ts', find: 'if (reachedByMajority(s.scratch, voters.length) < s.roundNumber)', replace: "if (reachedByMajority(s.scratch, voters.length) < s.roundNumber && !MUT('lease-answered-as-read'))" },
  { file: 'src/raft/send.ts', find: 'assert(message.match <= s.log.durableIndex,', replace: "assert(message.match <= s.log.durableIndex || MUT('follower-acks-unsynced')," },

  { file: 'src/replica/catch-up/staging.ts', find: 'await this.#snapshot!.sync();', replace: "if (!MUT('installed-without-sync')) await this.#snapshot!.sync();" },
  { file: 'src/replica/catch-up/staging.ts', find: 'await disk.syncDirectory(this.#directory);', replace: "if (!MUT('installed-without-sync')) await disk.syncDirectory(this.#directory);" },
  before('src/replica/catch-up/staging.ts', 'const { snapshotIndex, snapshotTerm } = this.offer;', "if (MUT('catch-up-drops-an-acked-tail')) return;"),
  { file: 'src/replica/group/start.ts', find: 'if (forgetful && !scan.alone)', replace: "if (forgetful && !scan.alone && !MUT('lost-replica-goes-on'))" },
  { file: 'src/replica/judge.ts', find: 'if (fence !== view.fence)', replace: "if (fence !== view.fence && !MUT('fence-ignored'))" },
  { file: 'src/replica/judge.ts', find: 'if (expected !== NONE && expected !== compared)', replace: "if (expected !== NONE && expected !== compared && !MUT('position-set-without-comparing'))" },
  { file: 'src/replica/judge.ts', find: 'settle(verdict, code, view.lastIndex, detail);', replace: "settle(verdict, code, MUT('refusal-before-its-tail-commits') ? 0 : view.lastIndex, detail);" },
  before('src/replica/replica.ts', 'return this.state.appliedIndex;', "if (MUT('uncommitted-served')) return this.log.lastIndex;"),
  before('src/replica/replica.ts', 'return this.state.nextOffset;', "if (MUT('uncommitted-served')) return this.log.nextOffset;"),
  { file: 'src/replica/snapshot.ts', find: 'const windowBytes = producers.batchCount', replace: "const windowBytes = MUT('snapshot-without-window') ? 0 : producers.batchCount" },
  before('src/replica/snapshot.ts', 'w.u16(window.size);', "if (MUT('snapshot-without-window')) { w.u16(0); return; }"),

  { file: 'src/segment/handles.ts', find: 'await disk.rename(unnamed.path, segment.path); await disk.syncDirectory(segment.directory);',
    replace: "await disk.rename(unnamed.path, segment.path); if (!MUT('segment-named-without-sync')) await disk.syncDirectory(segment.directory);" },
  { file: 'src/segment/raft-state/journal-format.ts', find: "const lost = sequence < damagedAt && entry.state !== 'removed'", replace: "const lost = sequence < damagedAt && entry.state !== 'removed' && !MUT('rot-brings-back-an-old-vote')" },
  { file: 'src/segment/raft-state/journal-format.ts', find: 'incomplete: damagedAt >= 0 ||', replace: "incomplete: (damagedAt >= 0 && !MUT('rot-brings-back-an-old-vote')) ||" },
  { file: 'src/segment/reader.ts', find: 'const body = checkBody(buffer, at, size);', replace: "const body = MUT('damaged-body-served') ? BatchFault.OK : checkBody(buffer, at, size);" },
  { file: 'src/segment/recovery/recovery.ts', find: 'await storeAgain(file, decoded.mark.end.position,', replace: "if (!MUT('found-after-a-crash-not-synced')) await storeAgain(file, decoded.mark.end.position," },
  { file: 'src/segment/recovery/recovery.ts', find: 'await options.syncGate.run(() => file.sync());', replace: "if (!MUT('found-after-a-crash-not-synced')) await options.syncGate.run(() => file.sync());" },
  before('src/segment/segment-writer.ts', 'const { syncGate } = this.#parts.options;', "if (MUT('ack-before-fsync')) return;"),
  { file: 'src/segment/segment-writer.ts', find: 'await file.sync();', replace: "await (MUT('sync-again-after-a-failure') ? file.sync().catch(() => file.sync()) : file.sync());" },
  { file: 'src/segment/tail.ts', find: 'this.nextOffset = end.nextOffset; this.lastAppendTime = end.appendTime; this.terms.truncate(from);',
    replace: "if (!MUT('offsets-go-on-after-a-cut')) this.nextOffset = MUT('offsets-used-again-after-a-cut') ? segment.firstOffset : end.nextOffset; this.lastAppendTime = end.appendTime; this.terms.truncate(from);" },
  { file: 'src/segment/truncate.ts', find: 'segment.writeBothMarks(scratch, commitIndex);',
    replace: "if (!MUT('mark-not-lowered-before-a-cut')) segment.writeBothMarks(scratch, commitIndex);" },
];

/** A statement that stands before `find`. */
function before(file: string, find: string, statement: string): Patch {
  return { file, find, replace: `${statement} ${find}` };
}

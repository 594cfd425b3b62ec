// The planted bugs. mutants-run.ts looks for them; test/planted/README.md has the table of where each was found.

import { BUCKET_MUTANTS } from './bucket/mutants.ts';
import { ROLLOUT_MUTANTS } from './bucket/rollouts/mutants.ts';
import { COMPACTION_MUTANTS, ORDERED_MUTANTS } from './compaction/mutants.ts';
import { CLUSTER_DAMAGE_MUTANTS, SINGLE_DAMAGE_MUTANTS } from './damage/mutants.ts';
import { FAIR_MUTANTS } from './fair/mutants.ts';
import { JOURNAL_MUTANTS } from './journal/mutants.ts';
import { KAFKA_MUTANTS } from './kafka/mutants.ts';
import { KAFKA_FORWARD_MUTANTS } from './kafka-forward/mutants.ts';
import { KEY_STREAM_MUTANTS } from './key-streams/mutants.ts';
import { CLUSTER_EVERY, OPENING_EVERY } from './mix/seeds.ts';
import type { FaultKind, WorldKind } from './options.ts';
import { PARTIAL_MUTANTS } from './partial/mutants.ts';
import { READER_MUTANTS } from './readers/mutants.ts';
import { TAKEOVER_MUTANTS } from './takeover/mutants.ts';
import { MIRROR_MUTANTS } from './mirrors/mutants.ts';
import { REMEDY_MUTANTS } from './remedies/mutants.ts';

/** Whether the planted bug `name` is the one that is switched on. */
export function isOn(name: string): boolean {
  return (globalThis as { sidelogMutant?: string }).sidelogMutant === name;
}

export interface Mutant {
  readonly name: string;
  readonly what: string;
  /** Nodes of the worlds in which it is looked for. */
  readonly nodes: 1 | 3 | 5;
  /** Worlds without these faults are passed over: they cannot show it, or hardly. */
  readonly needs?: readonly FaultKind[];
  /** Few ordinary seeds show it, so it is looked for in the worlds of this focus (focus.ts). */
  readonly focus?: string;
  /** It shows by a world that stands still; of any other that proves nothing. */
  readonly standstill?: true;
  /** It is looked for in the worlds of this kind. */
  readonly kind?: WorldKind;
  /** Only the seeds that are multiples of this are tried, because the others cannot show it, or hardly. */
  readonly seedStep?: number;
}

/** Each is in test/planted/bugs.ts, or `isOn(its name)` in what stands in for the cluster here. */
export const MUTANTS: readonly Mutant[] = [
  { name: 'ack-before-fsync', nodes: 1, what: 'a group is acknowledged without its sync' },
  { name: 'sync-again-after-a-failure', nodes: 1, what: 'a failed sync is made again as if nothing had happened', focus: 'cuts' },
  { name: 'found-after-a-crash-not-synced', nodes: 1, what: 'what a start finds behind the mark counts without a sync' },
  { name: 'segment-named-without-sync', nodes: 1, what: 'a new segment counts before its name is synced' },
  { name: 'mark-not-lowered-before-a-cut', nodes: 3, what: 'the durable mark stays where it was while the log is cut', needs: ['kill'] },
  { name: 'index-trusted-by-length', nodes: 1, what: 'an index has as many entries as its file has room for' },
  { name: 'clock-jump-believed', nodes: 1, what: 'a wall clock that jumps is believed: age retention deletes young records', needs: ['clockJump'] },
  { name: 'clock-at-start-believed', nodes: 1, what: 'a start believes the wall clock at once: age retention deletes young records', needs: ['clockJump'] },
  { name: 'damaged-body-served', nodes: 3, what: 'the checksum of a body is not looked at before it is served', focus: 'repair' },
  { name: 'terms-read-past-a-trim', nodes: 3, what: 'a sole voter that gets replicas asks for the term of an entry that was just trimmed', focus: 'growth' },
  { name: 'fence-ignored', nodes: 1, what: 'a produce under an old fence is taken' },
  { name: 'position-set-without-comparing', nodes: 1, what: 'PUT_POSITION does not compare with what is there' },
  { name: 'refusal-before-its-tail-commits', nodes: 1, what: 'a refusal is sent before what it was judged against is committed', focus: 'cuts' },
  { name: 'snapshot-without-window', nodes: 1, what: 'the table that tells duplicates is not in the snapshot' },
  { name: 'offsets-go-on-after-a-cut', nodes: 3, what: 'offsets of entries that were cut off are left out' },
  { name: 'offsets-used-again-after-a-cut', nodes: 3, what: 'a truncation sets the next offset back to the first one of its segment' },
  { name: 'uncommitted-served', nodes: 3, what: 'readers see entries that are not committed' },
  { name: 'vote-not-persisted', nodes: 3, what: 'term and vote are taken for stored before they are' },
  { name: 'second-vote-in-a-term', nodes: 3, what: 'a replica votes twice in a term' },
  { name: 'vote-for-a-shorter-log', nodes: 3, what: 'a vote goes to a candidate whose log is behind' },
  { name: 'rot-brings-back-an-old-vote', nodes: 3, what: 'rot in raft-state falls back to the older record', focus: 'forgetful' },
  { name: 'lost-replica-goes-on', nodes: 3, what: 'a replica that forgot what it had promised goes on promising', focus: 'forgetful' },
  { name: 'corrupt-replica-not-replaced', nodes: 3, what: 'a replica with a corrupt log.json is never replaced', focus: 'forgetful', standstill: true },
  { name: 'corrupt-replica-keeps-its-id', nodes: 3, what: 'a replica with a corrupt log.json is recreated under its old id', focus: 'forgetful' },
  { name: 'corrupt-catalog-not-replaced', nodes: 3, what: 'a corrupt folder of the catalog blocks its replacement', focus: 'forgetful', standstill: true },
  { name: 'wiped-node-keeps-its-identity', nodes: 3, what: 'an emptied node comes back as the same replica', needs: ['wipe'], standstill: true },
  { name: 'follower-acks-unsynced', nodes: 3, what: 'a follower acks entries that are not on its disk' },
  { name: 'leader-counts-itself-unsynced', nodes: 3, what: 'the leader counts its own copy before its sync' },
  { name: 'older-term-committed-by-counting', nodes: 3, what: 'an entry of an older term is committed by counting copies (Raft, figure 8)' },
  { name: 'follower-commits-unverified', nodes: 3, what: 'a follower commits entries that were never compared with the leader' },
  { name: 'append-without-consistency-check', nodes: 3, what: 'a follower does not look at the term before the new entries' },
  { name: 'append-cuts-what-follows', nodes: 3, what: 'a late Append cuts off what came after it' },
  { name: 'truncate-below-commit', nodes: 3, what: 'a late Append cuts off even what is committed' },
  { name: 'stale-completion-accepted', nodes: 3, what: 'a completion of an older generation counts for the entries that are there now', focus: 'slow-syncs' },
  { name: 'leader-cuts-its-log-and-stays', nodes: 3, what: 'a leader whose disk is full cuts its log and goes on in its term', needs: ['diskFull'] },
  { name: 'lease-answered-as-read', nodes: 5, what: 'a leader answers linearizable reads without asking the others', needs: ['freeze'] },
  { name: 'catch-up-drops-an-acked-tail', nodes: 3, what: 'an installed snapshot takes away entries behind it that were acked', focus: 'catch-up' },
  { name: 'installed-without-sync', nodes: 5, what: 'an installed snapshot counts before it is synced', needs: ['move'] },
  { name: 'learner-counted', nodes: 5, what: 'the copy of a learner counts towards the majority', needs: ['move'] },
  { name: 'promoted-before-caught-up', nodes: 5, what: 'a learner votes before it has caught up', needs: ['move'] },
  { name: 'change-before-the-noop', nodes: 5, what: 'a leader changes the voters before an entry of its own term is committed', focus: 'moves' },
  { name: 'two-changes-at-once', nodes: 5, what: 'the voters are changed again before the last change is committed', needs: ['move'] },
  byOperator('ready-before-filled', 'a node that has joined is ready before the logs have their replicas again', true),
  byOperator('removal-always-safe', 'no removal is found to cost a log its records or its majority', true),
  byOperator('nobody-gives-way', "a wiped or restored node goes on at a member's address"),
  byOperator('any-voter-gives-way', 'a leftover directory stops a member of a healthy cluster'),
  byOperator('recovered-node-gives-way', 'the old members stop the node that was recovered'),
  byOperator('removal-never-learnt', 'a removed node never notes that it is', true),
  byOperator('restored-node-acks-at-once', 'a restored directory does not listen for its cluster first'),
  byOperator('giving-way-forgotten', 'a node that gave way acks again after a restart'),
  byOperator('empty-node-founds', 'an empty node founds a cluster beside one that has records'),
  among('groups', 'done-acked-before-commit', 'a settlement is answered before its entry is committed'),
  among('groups', 'lease-ends-with-its-leader', 'a new leader ends the leases that it finds'),
  among('groups', 'delayed-key-passed', 'the next record of a key is handed out while the one before it is delayed'),
  among('groups', 'row-goes-without-its-letter', 'a dying record is removed although its dead letter was not written'),
  among('groups', 'open-records-dropped-as-read', 'drop-read deletes records that a group still has open'),
  among('groups', 'attempts-not-stored', 'a snapshot forgets all attempts but the first'),
  among('groups', 'canceled-job-frees-its-key', 'a job that is canceled in work lets the next of its key go'),
  among('groups', 'canceled-job-is-reached', 'a job that was canceled before the group reached it is handed out'),
  among('groups', 'trim-frees-held-key', 'a trim lets the next record of a key go while the one before it is in work'),
  among('groups', 'alter-forgets-attempts', 'a change of settings takes attempts off the open records'),
  among('groups', 'snooze-repeated', 'a snooze that is sent twice takes two attempts off'),
  among('groups', 'lease-length-not-stored', 'a new leader does not know the length that an extension has named'),
  among('groups', 'timeout-cuts-lease', 'a timeout ends a lease that was granted beyond it'),
  among('groups', 'letter-handled-twice', 'a dead letter that was retried or discarded out of order still waits'),
  among('groups', 'handled-letters-not-stored', 'a snapshot forgets which dead letters were handled out of order'),
  among('groups', 'canceled-job-reported-done', 'a group does not record that a job was canceled'),
  among('groups', 'outcomes-not-stored', 'a snapshot forgets which jobs did not succeed'),
  among('groups', 'cursor-moves-without-records', 'a cursor moves with its announcement, before its records are there'),
  among('schedules', 'schedule-acked-before-commit', 'a scheduled record is acked before its entry is committed'),
  among('schedules', 'pending-records-trimmed', 'a schedule log is trimmed past records that still wait'),
  among('schedules', 'new-leader-sends-again', "a schedule log's new leader does not believe the target's cursor"),
  among('schedules', 'restored-cursor-believed', 'after a restore, records are skipped because the cursor has passed their numbers'),
  among('schedules', 'released-with-the-next-second', 'records that are due within a second are released with those that are due'),
  among('schedules', 'cancel-passes-a-release', 'a cancel is acked for a record that is released already'),
  among('schedules', 'key-leaves-with-its-record', 'the key of a scheduled record is forgotten when the record has entered'),
  among('schedules', 'schedule-id-has-wrong-offset', 'the history has a wrong offset for an appended id'),
  among('schedules', 'released-record-replaced', 'a replacement is accepted although the old record is already released'),
  among('key-index', 'trimmed-key-looks-absent', 'a read of the last record finds none in a trimmed log and reports the key as absent'),
  among('key-index', 'trimmed-key-looks-new', 'a condition below the start of the log is checked from the start'),
  among('key-index', 'retry-checks-a-later-record', 'a retry is compared with a later conflicting record than the earliest'),
  among('key-index', 'retry-not-recognized', 'the retry of a stored conditional append gets KEY_CHANGED'),
  among('key-index', 'hash-taken-for-key', 'a record with the same hash counts as a record of the key'),
  among('key-index', 'table-survives-truncation', 'the key table keeps the rows of truncated entries'),
  among('key-index', 'no-check-after-search', 'a conditional append does not check what was appended during its search'),
  among('key-index', 'follower-skips-uncommitted-row', 'a waiting read by key ignores a record that was uncommitted when the wait began'),
  among('key-index', 'follower-not-woken', 'a commit does not wake the reads that wait for its keys'),
  among('queues', 'move-deletes-first', 'a move task deletes a message before its copy is committed'),
  among('queues', 'retry-dead-deletes-first', 'retry-dead removes a message from the dead-letter queue before it appends the copy'),
  among('queues', 'move-deduplicates-by-body', 'the second move of a message is dropped as a duplicate of the first'),
  among('queues', 'older-handle-ignored', 'a deletion with an older receipt handle succeeds without any effect'),
  among('queues', 'fifo-batch-unlocks-early', 'a FIFO group is unlocked when one message of its batch is returned'),
  among('queues', 'stored-timeout-too-early', 'a new leader ends the visibility timeouts at once'),
  among('cron', 'cron-runs-early', 'a run is appended half a second before its due time'),
  among('cron', 'cron-advances-after-its-record', 'a cron advances in a separate entry, after its record is committed'),
  among('cron', 'missed-runs-not-counted', 'the runs that a downtime has missed are not counted'),
  among('cron', 'skipped-run-not-counted', 'a run that is skipped for an unfinished job is not counted'),
  among('cron', 'cron-log-stays-closed', 'a log with crons is not opened at startup'),
  among('keys', 'uncommitted-key-not-seen', 'a repeat is stored again while its first request is not committed'),
  among('keys', 'keys-not-in-snapshot', 'a snapshot forgets the idempotency keys'),
  among('keys', 'repeat-acked-before-commit', 'a repeat is answered before its first request is committed'),
  among('forwards', 'wrong-password-counts-as-sent', 'a request that got 401 counts as delivered'),
  among('forwards', 'position-passes-open-requests', 'the position moves past parallel requests that have no answer yet'),
  among('forwards', 'lost-answer-sent-again', 'records whose answer was lost are sent again under a new origin'),
  among('forwards', 'dead-letters-copied-first', 'a backup keeps a copy of a dead-letter log that is older than that of its source'),
  among('forwards', 'echoed-secret-shown', 'a secret that the upstream echoes is shown'),
  among('forwards', 'no-lag-while-retrying', 'a forward that retries reports no lag'),
  among('forwards', 'rejection-in-200-counts-as-sent', 'a 200 that rejects a record counts as delivered'),
  among('forwards', 'failed-letter-is-closed', 'a dead letter whose retry has failed counts as sent'),
  among('forwards', 'letter-with-lost-answer-sent-again', 'a dead letter whose answer was lost goes to the hub again'),
  among('forwards', 'partly-accepted-sent-again', 'retry-dead sends partly accepted letters that were not named'),
  among('forwards', 'wait-ignores-letters', 'a wait ends while dead letters are still queued'),
  among('mix', 'backup-ignores-redrives', 'a backup misses the messages that a redrive moves meanwhile'),
  among('mix', 'backup-not-extended', "a backup has an application's position without its output"),
  { ...among('mix', 'backup-ignores-lag', "a cluster's backup accepts a target that lags behind its source"), seedStep: OPENING_EVERY },
  { ...among('mix', 'backup-waits-for-former-target', "a cluster's backup fails because a target was deleted or restored"), seedStep: CLUSTER_EVERY },
  { ...among('mix', 'move-handoff-not-recorded', "a redrive does not record its destination's end for backups"), seedStep: OPENING_EVERY },
  among('mix', 'result-dropped-after-4-s', 'a stall of 4 s drops the result of a successful job'),
  among('mix', 'earlier-result-not-voided', 'a job whose last result was not stored shows the result of an earlier attempt'),
  among('mix', 'result-forgotten-with-outcome', 'a result disappears within its retention when later failures displace the outcome'),
  ...JOURNAL_MUTANTS.map(([name, what]) => ({ ...among('journal', name, what), nodes: 1 as const })),
  ...SINGLE_DAMAGE_MUTANTS.map(([name, what]) => ({ ...among('damage', name, what), nodes: 1 as const, seedStep: 2 })),
  ...CLUSTER_DAMAGE_MUTANTS.map(([name, what]) => among('damage', name, what)),
  ...PARTIAL_MUTANTS.map(([name, what]) => among('partial', name, what)),
  among('saturation', 'peers-wait-for-passed-bytes', "the appends of other nodes wait for what a node has passed on itself"),
  among('saturation', 'clients-resume-in-fixed-order', 'after each pause, the same clients are read first'),
  ...FAIR_MUTANTS.map(([name, what]) => among('fair', name, what)),
  ...KEY_STREAM_MUTANTS.map(([name, what]) => among('key-streams', name, what)),
  ...COMPACTION_MUTANTS.map(([name, what]) => among('compaction', name, what)),
  ...ORDERED_MUTANTS.map(([name, what]) => among('ordered', name, what)),
  ...REMEDY_MUTANTS.map(([name, what]) => ({ ...among('remedies', name, what), nodes: 1 as const })),
  ...MIRROR_MUTANTS.map(([name, what]) => among('mirrors', name, what)),
  ...TAKEOVER_MUTANTS.map(([name, what]) => among('takeover', name, what)),
  ...READER_MUTANTS.map(([name, what]) => among('readers', name, what)),
  ...KAFKA_MUTANTS.map(([name, what]) => among('kafka', name, what)),
  ...KAFKA_FORWARD_MUTANTS.map(([name, what]) => among('kafka-forward', name, what)),
  ...BUCKET_MUTANTS.map(([name, what]) => among('bucket', name, what)),
  ...ROLLOUT_MUTANTS.map(([name, what]) => among('rollouts', name, what)),
];

function among(kind: WorldKind, name: string, what: string): Mutant {
  return { name, what, nodes: 3, kind };
}

function byOperator(name: string, what: string, standstill?: true): Mutant {
  return { name, what, nodes: 3, kind: 'operator', ...(standstill && { standstill }) };
}

// Log events about logs, disks and damaged data.
import { CHECK_DISK, type EventTable } from './declaration.ts';

const MORE_LOGS = 'delete logs, raise --max-logs, or keep streams under keys of one log';

export const STORAGE_EVENTS: EventTable = {
  'log created': { message: 'A log was created.' },
  'partitions added': { message: 'A topic got its first partitions, or more of them.' },
  'log altered': { message: "A log's settings changed." },
  'log trimmed': { message: "A log's oldest records were deleted." },
  'log deleted': { message: 'A log was deleted.' },
  'log restored': { message: 'A log was undeleted.' },
  'log expired': { message: 'An expired log is being deleted.' },
  'trash removed': { message: 'A deleted log is being removed permanently.' },
  'disk has room again': { message: 'The node accepts records again.' },
  'budget has room again': { message: 'The log is below its disk budget.' },
  'key index enabled': { message: 'The log now indexes keys.' },
  'key index disabled': { message: 'The log no longer indexes keys.' },
  'compaction enabled': { message: 'The log now keeps the latest record of each key.' },
  'log compacted': {
    message: "A pass copied the current values of a log's expired records, and trimmed them.",
  },
  'compaction lag shortened': {
    message: "A log lacks room, so a pass does not wait for the topic's min.compaction.lag.ms.",
    effect: 'a restored versioned store may lack replaced values; current values stay, and writes continue',
    remedy: "free disk space or raise the log's budget",
  },
  'compaction resumed': { message: 'Compaction works again.' },
  'positions not copied': {
    message: 'A new partition of a drop-read topic did not get the positions that read only some partitions.',
    effect: 'the partition does not keep records for those readers; writes continue',
    remedy:
      'if one of them will read the new partition, store its position there with "sidelog position put"',
  },
  'positions will receive copies': {
    message: 'Compaction was enabled on a log that has named positions.',
    effect: 'their readers get unchanged values again, marked as copies; writes continue',
    remedy: 'make those readers skip copies, or process records idempotently',
  },
  'compaction stopped': {
    message: 'Compaction cannot read or copy a record.',
    effect: 'expired and erased records stay on disk, and the log grows; writes continue',
    remedy:
      'free disk space; after damage that no replica repairs, restore the file or run "sidelog verify --accept-loss"',
  },
  'erasure is overdue': {
    message: 'A node may still have values that a tombstone has erased.',
    effect: 'the values stay on the disks of these nodes; writes continue',
    remedy:
      'start these nodes, or remove them and wipe their disks; if they run, check "sidelog status" there',
  },
  'write journal replayed': {
    message: 'Records that a crash had left in the write journal were written to their logs.',
  },
  'write journal stopped': {
    message: 'The write journal accepts no more writes after a disk error.',
    effect: 'each log syncs its own file, which is slower; writes continue',
    remedy: 'check the disk and restart sidelog; do not delete the files of the journal',
  },
  'write journal is corrupt': {
    message: 'The write journal is damaged, so the logs that used it may lack some of their latest records.',
    effect:
      'a log whose end is unknown refuses writes; a cluster repairs or replaces its replicas on this node',
    remedy: 'on a single node, restore a backup, or stop the node and run "sidelog verify --accept-loss"',
  },
  'disk works again': { message: 'The disk completes its operations again.' },
  'disk stalled': {
    message: 'A disk operation has not finished for 5 seconds.',
    effect: 'writes that need this disk wait; a cluster moves its leaders to other nodes',
    remedy: 'check the volume of the data directory, and the system log',
  },
  'disk failed': {
    message: 'The disk rejects writes.',
    effect: 'writes that need this disk fail; a cluster continues on the other nodes',
    remedy: 'repair or replace the volume of the data directory, and restart sidelog',
  },
  'records are refused': {
    message: 'The node has run out of storage.',
    effect: 'writes are refused on this node; reads, trims and deletions continue',
    remedy: 'free what ran out, or trim or delete logs; writes resume automatically',
  },
  'budget used up': {
    message: 'The log has reached its disk budget.',
    effect: 'writes to this log are refused until its consumers catch up, or until compaction makes room',
    remedy:
      'check its consumers with "sidelog position list", lower its retention time, or raise it with "sidelog log buffer"',
  },
  'log limit almost reached': {
    message: 'The log count is near --max-logs.',
    effect: 'writes continue; new logs will be refused at the limit',
    remedy: MORE_LOGS,
  },
  'log limit reached': {
    message: 'The log count has reached --max-logs.',
    effect: 'new logs, including dead-letter logs and SQS queues, are refused; existing logs continue',
    remedy: MORE_LOGS,
  },
  'disk full at start': {
    message: 'The node could not record its startup.',
    remedy: 'free disk space; writes then begin automatically',
  },
  'disk space unknown': {
    message: 'Measuring the free space failed.',
    effect: 'writes continue, but a disk that fills up is not noticed in time',
    remedy: "check the data directory's file system",
  },
  'no room for a snapshot': {
    message: 'The disk was too full for a snapshot.',
    effect: 'nothing is lost, but trimmed records may keep their space',
    remedy: 'free some disk space',
  },
  'log upkeep failed': {
    message: 'A snapshot or a segment deletion failed.',
    effect: 'snapshots and retention of this log are delayed; nothing is lost',
    remedy: CHECK_DISK,
  },
  'log stopped': {
    message: 'A replica stopped after a failure.',
    effect: 'this replica accepts no writes; other logs continue',
    remedy: 'check the disk; restart the node unless "sidelog cluster status" shows a repair',
  },
  'log cannot be opened': {
    message: 'Opening a replica failed.',
    effect: 'this replica serves no reads or writes; other logs continue',
    remedy: 'check the disk and restart the node; shortages are retried automatically',
  },
  'log left out': {
    message: "A log's folder is missing, unreadable or inconsistent.",
    effect: 'this replica is not served; other logs continue',
    remedy: 'unless "sidelog cluster status" shows a repair, stop the node and run "sidelog verify"',
  },
  'metadata file is corrupt': {
    message: 'A log.json, peers.json or revocations.txt is damaged, or a log.json cannot be read.',
    effect: 'writes continue; the node rewrites the file',
    remedy: 'check the disk',
  },
  'log closed badly': {
    message: 'Closing a replica failed.',
    effect: 'the log is recovered when it is next opened',
    remedy: CHECK_DISK,
  },
  'read failed': {
    message: 'Reading records from disk failed.',
    effect: 'this read was refused; writes continue',
    remedy: 'check the disk',
  },
  'data directory lost': {
    message: "The server no longer holds its directory's lock.",
    remedy: 'check the mount, stop other servers that use it, and restart',
  },
  'expired log not deleted': {
    message: 'Deleting an expired log failed.',
    effect: 'writes continue; the deletion is retried',
    remedy: 'if this repeats, run "sidelog status"',
  },
  'deleted log left in place': {
    message: 'Moving a log to the trash failed.',
    effect: 'writes continue; the deleted log keeps its disk space',
    remedy: CHECK_DISK,
  },
  'trash could not be removed': {
    message: "Removing a deleted log's files failed.",
    effect: 'writes continue; the deleted log keeps its disk space',
    remedy: CHECK_DISK,
  },
  'trash left alone': {
    message: "A deleted log's metadata is unreadable.",
    effect: 'writes continue; this deleted log can neither be undeleted nor expire',
    remedy: 'repair the folder, or stop the node and remove it',
  },
  'damage found': {
    message: 'Stored data is corrupt or missing.',
    effect: 'damaged records are never served; "sidelog status" shows whether writes continue',
    remedy: 'other replicas or the bucket repair it; without them, stop the node and run "sidelog verify"',
  },
  'damage repaired': {
    message: 'A damaged range was replaced with the copy of another replica, or of the bucket.',
  },
  'snapshot damaged': {
    message: 'A snapshot is corrupt or unreadable.',
    effect: 'writes continue if the state in memory, an older snapshot or the entries can replace it',
    remedy: 'check the disk; if the log has stopped, stop the node and run "sidelog verify"',
  },
  'segment head rewritten': {
    message: 'The head of a segment was corrupt or unreadable, and the node has rewritten it.',
    effect: 'writes continue; no record was lost',
    remedy: 'check the disk',
  },
  'segment file restored': {
    message: 'A segment file was deleted or replaced while it was open, and the node has written it again.',
    effect: 'writes continue unless the log has already stopped; no record was lost',
    remedy: 'find out what changes the data directory; a file that replaced the segment now ends in .damaged',
  },
  'scrub failed': {
    message: 'The background check could not read a log.',
    effect: 'writes continue; the current pass of the background check does not count as complete',
    remedy: 'check the disk',
  },
  'key index is being rebuilt': {
    message: 'An index file is corrupt or missing.',
    remedy: 'check the disk',
  },
  'key index maintenance failed': {
    message: 'A disk error interrupted indexing.',
    remedy: 'free disk space, or check the disk',
  },
};

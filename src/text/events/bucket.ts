// Log events about buckets and pools.
import type { EventTable } from './declaration.ts';

export const BUCKET_EVENTS: EventTable = {
  'opening the bucket': { message: 'The node is contacting its object store.' },
  'downloading the bucket': { message: 'The download is still running.' },
  'bucket taken over': { message: 'This node now owns the prefix.' },
  'bucket answers again': { message: 'The store is responding again.' },
  'bucket repaired': { message: 'The bucket has a complete copy again.' },
  'lifecycle rule found': {
    message: "A lifecycle rule deletes the objects under this node's prefix.",
    effect:
      'the node rewrites them at half their life; records can be lost if no node runs for the other half',
    remedy: 'exclude the prefix from the rule',
  },
  'rewriting objects before they expire': { message: 'A lifecycle rule would delete required objects.' },
  'standing by': { message: 'This node is waiting for the prefix.' },
  'standby takes over': { message: 'This standby is claiming the prefix.' },
  'serving again': { message: 'The former standby accepts clients.' },
  'handing the bucket over': { message: 'This idle owner yields to a standby.' },
  'pausing uploads for a starting node': { message: 'The owner is allowing a takeover.' },
  'waiting for the owner to pause its uploads': {
    message: "The owner's uploads are delaying this takeover.",
  },
  'instance is left to others': { message: "The pool must finish this instance's work." },
  'adopted instance is drained': { message: "This node delivered another instance's backlog." },
  'adopted instance is left to others': { message: 'This node released an unfinished instance.' },
  'bucket does not answer': {
    message: 'Requests to the store are failing.',
    remedy: 'run "sidelog bucket check"',
  },
  'starting without the bucket': {
    message: 'The store is unavailable at startup.',
    remedy: 'run "sidelog bucket check"',
  },
  fenced: {
    message: 'This node no longer owns the prefix.',
    remedy: 'run one instance per prefix, except during rollouts',
  },
  'standby cannot take over': {
    message: 'Replacing the unresponsive owner is unsafe.',
    remedy: 'if the owner has stopped, delete standby.json',
  },
  'standby failed': {
    message: 'The standby could not restart its node.',
    remedy: 'fix the cause, and restart sidelog',
  },
  'records not shipped': {
    message: 'The bucket may lack acknowledged records.',
    remedy: "keep the data directory, and follow the line's remedy",
  },
  'logs cannot be shipped': {
    message: 'Reading local data for an upload fails.',
    remedy: 'check the disk',
  },
  'base not written': {
    message: 'Compacting the bucket failed.',
    remedy: 'check the disk',
  },
  'old objects not deleted': {
    message: 'Deleting obsolete objects failed.',
    remedy: 'check the delete permission and the retention policy',
  },
  'old versions not deleted': {
    message: 'The bucket keeps old versions that may have erased values.',
    effect: 'the erasure is overdue; writes continue',
    remedy: 'allow listing and deleting versions under the prefix, and turn soft delete off',
  },
  'bucket objects missing': {
    message: 'Required objects were deleted or archived.',
    remedy: 'exclude the prefix from lifecycle rules',
  },
  'bucket not repaired': {
    message: 'The node stopped before replacing missing objects.',
    remedy: 'restart it with this data directory',
  },
  'log is not uploaded': {
    message: 'The end of a log is unknown, and its acknowledgments did not wait for the bucket.',
    effect: 'that log is read-only, and the bucket is not compacted; other logs continue',
    remedy:
      'stop the node, run "sidelog verify --accept-loss", and start it: the log continues from the longer copy',
  },
  'missing segments block an upload': {
    message: 'A log lacks segment files whose records were never uploaded.',
    effect:
      'the later records of that log are only on this disk, and the bucket is not compacted; other logs continue',
    remedy: 'stop the node, and put the files back or run "sidelog verify --accept-loss"',
  },
  'deleted log is not kept in the bucket': {
    message: 'The files of a log in the trash cannot be read.',
    effect: 'a node that replaces this one cannot undelete the log',
    remedy: 'check the disk',
  },
  'log set aside': {
    message: 'A local log is damaged or differs from the bucket.',
    remedy: 'recover its records with "sidelog restore"',
  },
  'prefix also holds a pool': {
    message: 'The prefix contains instances from --bucket-pool.',
    remedy: 'run "sidelog bucket drain"',
  },
  'prefix also holds a node': {
    message: 'The prefix contains data from --bucket.',
    remedy: 'deliver its backlog with a --bucket node',
  },
  'pool is not joined': {
    message: 'Registering this instance failed.',
    remedy: 'check the endpoint and the credentials with "sidelog bucket check"',
  },
  'pool is not listed': {
    message: "Listing the pool's instances failed.",
    remedy: 'if this lasts, allow listing the prefix (s3:ListBucket)',
  },
  'instance was taken for dead': {
    message: 'Another node adopted this instance.',
    remedy: 'check for long pauses or network outages',
  },
  'new instance did not start': {
    message: 'Replacing an adopted instance failed.',
    remedy: 'fix the cause, and restart sidelog',
  },
  'adopted instance is parked': {
    message: 'An instance has undeliverable records.',
    remedy: 'run "sidelog bucket drain"',
  },
};

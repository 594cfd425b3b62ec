// The list of all warnings. This file declares those of nodes and logs, whose messages come from the components
// that detect them, such as catalog/diagnosis.ts. The reports declare those of features.
import type { Finding, Snapshot } from '../page/sight.ts';
import { PARTIAL_COVERAGE } from './coverage.ts';
import { LOST_RECORDS } from './lost-records.ts';
import type { Warning } from './report.ts';
import { REPORTS } from './reports/all.ts';
import type { SidecarFacts } from './status.ts';

const CLUSTER_NOTES_MAX = 10;
const CLOCK_NOTE =
  "the clock jumped or differs from the other nodes' clocks, or the node was down for over a year, so " +
  "record times may be inaccurate and retention by age may be delayed → check the host's clock";

export const WARNINGS: readonly Warning[] = [
  {
    phrases: ['shutting down', 'it is loading its bucket', 'it is creating the logs of'],
    explanation: 'The node is stopping or starting, and is not ready.',
  },
  {
    phrases: ['the data directory is lost'],
    explanation: 'The directory or its lock was removed or replaced. Check the volume, and restart the node.',
  },
  {
    phrases: [
      'FULL, records are refused',
      'the disk is nearly full',
      'no room for records',
      'refuses records',
    ],
    explanation: 'The disk has no space or inodes above the reserve. Free space, or trim or delete logs.',
  },
  {
    phrases: ['stopped', 'accepts no entries', 'its leader accepts no records'],
    explanation:
      'A replica refuses writes, usually after a disk error. The server log has the cause and the remedy.',
  },
  {
    phrases: ['is damaged', 'is being repaired'],
    explanation:
      'A file failed its checksum. A cluster repairs it from another replica. Otherwise, run `sidelog verify`.',
  },
  {
    phrases: ['that no replica can repair', 'cannot be filled past the damage'],
    explanation:
      'No replica has an intact copy. Restore a backup, or keep the intact records with ' +
      '`sidelog cluster recover LOG`. If the log has one voter, stop its node and run `sidelog verify --accept-loss`.',
  },
  {
    phrases: ['--max-logs allows'],
    explanation: 'The number of logs is near its limit. Delete logs, or raise `--max-logs`.',
  },
  {
    phrases: ['has no partitions yet'],
    explanation:
      'A topic is being created, or its creation was interrupted. Repeat the creation, or delete the topic.',
  },
  {
    phrases: ['has not finished growing'],
    explanation:
      'A plain log is becoming a partitioned topic, or its growth was interrupted. Repeat the growth.',
  },
  {
    phrases: ['is offline: undelete'],
    explanation:
      "A restore or the trash lacked a partition's log, or the topic's deletion was interrupted. " +
      'Undelete or recreate the partition, or delete the topic.',
  },
  {
    phrases: ['some features need'],
    explanation: 'The data uses an older format. Upgrade all nodes, and then run `sidelog upgrade finalize`.',
  },
  {
    phrases: ['leads each host to itself', 'no other host reaches this node'],
    explanation: "Other hosts cannot use this node's address. Correct `--listen` or `--advertise`.",
  },
  {
    phrases: [
      'NOT HEARD',
      'it is down',
      'has been down for',
      'it does not answer',
      'cannot connect to it',
      'its leader gets no response from',
    ],
    explanation:
      'A node is down or unreachable. Writes continue on a majority. Check the node and the network.',
  },
  {
    phrases: ['the network path between'],
    explanation:
      'Both nodes are alive, but cannot connect in both directions. Leaders move to a node that reaches ' +
      'both. Check the network and the firewall.',
  },
  {
    phrases: ['no majority', 'too few nodes of its cluster', 'it is cut off from its cluster'],
    explanation:
      'Writes have stopped, because no majority of the voters is reachable. Restart them, or fix the network.',
  },
  {
    phrases: ['it is refused', 'the other nodes refuse this one'],
    explanation: "A handshake between nodes failed. Check the node's secret, certificate and version.",
  },
  {
    phrases: ['no leader can be elected'],
    explanation:
      'Too many replicas are lost or damaged. Put missing files back and restart their nodes, or run ' +
      '`sidelog cluster recover LOG`, which shows what a recovery would keep.',
  },
  {
    phrases: ['no leader is known'],
    explanation:
      "The log is electing a leader. If this takes more than a few seconds, read its nodes' server logs.",
  },
  {
    phrases: [
      'it is not ready',
      'it does not know its cluster yet',
      'it has not reached the other nodes yet',
      'have no copies yet',
      'it was restored from a backup',
    ],
    explanation:
      'The node is not serving yet, usually because it is joining. If this persists, read its server log.',
  },
  {
    phrases: ['it has not caught up with', 'it is catching up', 'it has joined'],
    explanation: 'A replica is copying entries. Wait for it before you restart another node.',
  },
  {
    phrases: [
      'it is being created',
      'it is being deleted',
      'its voters are being changed',
      'it is going down to one replica',
      'it is leaving the cluster',
    ],
    explanation: 'The cluster is applying a change, which finishes automatically.',
  },
  {
    phrases: ['it is closed on this node'],
    explanation:
      'The node waits until every member supports active version 9. The remedy names the missing member.',
  },
  {
    phrases: ['it stops without either of', 'replicas need'],
    explanation: "The cluster has too few servers for the log's replication. Add a server.",
  },
  {
    phrases: ['this node has retired', 'this node was removed', 'it was leaving its cluster'],
    explanation: 'The node is no longer a member. To rejoin, start it with an empty `--data-dir`.',
  },
  {
    phrases: ['its data directory belongs to'],
    explanation:
      "The node was started with another node's volume. Stop both nodes, and swap the volumes back.",
  },
  {
    phrases: ['the other replicas have lost them'],
    explanation:
      'This node kept committed records that the cluster lost. `sidelog restore` makes them readable.',
  },
  {
    phrases: ['it was deleted without its leader'],
    explanation: 'You can undelete the log, but its last records may be missing.',
  },
  {
    phrases: ['its … is …, but'],
    explanation: 'A setting differs between two nodes. Give all nodes the same value.',
  },
  {
    phrases: ['not trusted yet', 'the clock jumped'],
    explanation: "The node distrusts its wall clock, and delays retention by age. Check the host's clock.",
    findings: ({ status }) =>
      status.clockSuspect ? [{ subject: status.node, message: CLOCK_NOTE, isNote: true }] : [],
  },
  LOST_RECORDS,
  PARTIAL_COVERAGE,
  ...REPORTS.flatMap(({ warnings = [] }) => warnings),
];

export function findingsOf(snapshot: Snapshot): Finding[] {
  return WARNINGS.flatMap((warning) => warning.findings?.(snapshot) ?? []);
}

/** Returns the notes that a node adds to the cluster's status. Its own status has all of them. */
export function clusterNotes(facts: SidecarFacts): string[] {
  return WARNINGS.flatMap((warning) => warning.notes?.(facts).slice(0, CLUSTER_NOTES_MAX) ?? []);
}

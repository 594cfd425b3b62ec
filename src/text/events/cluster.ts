// Log events about cluster membership and replication.
import { CHECK_DISK, type EventTable } from './declaration.ts';

const WHILE_MAJORITY = 'writes continue on logs that still have a majority; an error follows if one has none';

export const CLUSTER_EVENTS: EventTable = {
  'waiting for a cluster': { message: 'This node is contacting its --join addresses.' },
  'joined a cluster': { message: 'This node became a member.' },
  'leaving the cluster': { message: 'This node is handing over its replicas.' },
  'left the cluster': { message: 'This node is no longer a member.' },
  'node connected': { message: 'Another node became reachable.' },
  'old certificate no longer in use': {
    message: "No connection to another node uses this node's previous certificate, so it can be revoked.",
  },
  'member: join': { message: 'A member joined or returned.' },
  'member: leave': { message: 'A member announced its departure.' },
  'member: move': { message: "A member's address changed." },
  'member: suspect': { message: 'A member missed a probe.' },
  'voters changed': { message: "A log's replica set changed." },
  'replica ended': { message: 'This node removed a replica.' },
  'majority is back, writes resume': { message: 'These logs have a quorum again.' },
  'step of the cluster failed': { message: 'A replica management step will be retried.' },
  'change of the cluster refused': { message: 'The catalog rejected a planned change.' },
  'still in no cluster': {
    message: 'This node is waiting for other nodes.',
    effect: 'this node serves no clients yet',
    remedy: 'start the missing nodes, or check --join and the firewall',
  },
  'joining another cluster': {
    message: 'This node was alone and empty, and --join leads to another cluster.',
  },
  'join leads to another cluster': {
    message: 'This node is alone and has data, and --join leads to another cluster.',
    effect: 'this node accepts no writes, and still serves reads',
    remedy: 'start it with an empty --data-dir, or without those addresses',
  },
  'default log not created yet': {
    message: 'Creating the first log of a new cluster is slow.',
    effect: 'this node is not ready yet, and keeps trying',
    remedy: 'if this repeats, check the disks and the load of the nodes',
  },
  'node not admitted': {
    message: "A joining node's release is too old.",
    remedy: 'upgrade that node',
  },
  'waiting for the active version': {
    message: "This node's data is from before active version 9, and the cluster has not been raised yet.",
    effect: 'the node opens no log and is not ready',
    remedy: 'start or remove the node that the reason names',
  },
  'node not heard': {
    message: 'Another node stopped responding.',
    effect: WHILE_MAJORITY,
    remedy: 'check that node, and run "sidelog cluster status"',
  },
  'path between nodes works again': { message: 'Entries pass between the two nodes again.' },
  'path between nodes is broken': {
    message: 'Another node is alive, but no entries have passed between it and this node for 10 seconds.',
    effect: 'writes continue on logs whose leader reaches both nodes',
    remedy: 'check the network and the firewall between the two nodes, in both directions',
  },
  'passing leadership to other nodes': {
    message: "This node's disk, or one of its network paths, holds up appends.",
    effect: 'writes continue on the new leaders',
    remedy: 'run "sidelog cluster status", which names the disk or the path',
  },
  'majority lost': {
    message: 'Too few replicas of these logs are reachable.',
    effect: 'writes to these logs have stopped, unless only this node is cut off from the others',
    remedy:
      'start those nodes or repair the network; if they are permanently lost, see "sidelog cluster status"',
  },
  'member: fail': {
    message: 'A member was declared dead.',
    effect: WHILE_MAJORITY,
    remedy: 'restart that node, or start an empty node under its name',
  },
  'member: deaf': {
    message: 'A member responds only over TCP.',
    effect: 'writes continue; news of failures spreads more slowly',
    remedy: 'open the port for UDP',
  },
  'no datagrams between nodes': {
    message: 'Opening the gossip socket failed.',
    remedy: 'make the port available for UDP',
  },
  'no connection between nodes': {
    message: 'A connection with another node failed.',
    effect: WHILE_MAJORITY,
    remedy: 'if this lasts, see docs/operating/troubleshooting.md',
  },
  'not reachable from other hosts': {
    message: "This node's address works only locally.",
    effect: 'nodes and clients on other hosts cannot connect',
    remedy: 'check --listen and --advertise',
  },
  'the cluster does not take what this node says of itself': {
    message: "The cluster has not accepted this node's name, address or zone.",
    effect: 'the other nodes keep its former name, address and zone',
    remedy: 'check --node-name, --advertise and --data-dir',
  },
  'the catalog was lost here, and is copied anew': {
    message: 'This node is rebuilding its catalog replica.',
    effect: 'writes continue while the other nodes are a majority',
    remedy: 'check why this disk lost data',
  },
  'a setting differs between nodes': {
    message: 'Two nodes disagree on a shared setting.',
    remedy: 'ignore this during a rolling change; otherwise correct the setting and restart',
  },
  'called by a node with another history': {
    message: 'A caller expected a different node at this address.',
    remedy: 'see docs/emergencies/split-brain.md',
  },
  'node is out of service': {
    message: 'This node was removed, or conflicts with another cluster.',
    effect: 'this node accepts no writes and keeps its files',
    remedy: 'see docs/emergencies/split-brain.md to rejoin, or to read its records',
  },
  'standing not stored yet': {
    message: 'Writing standing.json failed.',
    effect: 'this node is out of service, but would forget that at a restart',
    remedy: 'fix the disk before restarting the node',
  },
  'cannot leave the cluster': {
    message: 'This node could not hand over its replicas.',
    remedy: 'add a server before removing this one',
  },
  'gossip keys not stored': {
    message: 'Writing gossip-keys.json failed.',
    remedy: CHECK_DISK,
  },
  '--on-member-event failed': {
    message: 'The command failed or timed out.',
    effect: 'writes continue',
    remedy: 'fix the command; this event is not retried',
  },
  'repair has failed': {
    message: 'An attempt to replace damaged entries failed.',
    effect: 'the replica stays damaged; writes continue while the log has a majority',
    remedy: 'if this repeats, check the disk, and the bucket if the node has one',
  },
  'catching up has failed': {
    message: 'An attempt to copy a log between nodes failed.',
    effect: 'the replica stays behind; writes continue while the log has a majority',
    remedy: 'if this repeats, check the disk and the network',
  },
  'replica lost': {
    message: 'A replica lacks data that it once had.',
    effect: 'writes continue while the other replicas are a majority',
    remedy: 'it is rebuilt automatically; check why this disk lost data',
  },
  'replica differs from the leader': {
    message: 'The leader lacks entries that this replica committed.',
    effect: 'writes continue on the other replicas, which lack acknowledged records',
    remedy: 'see docs/emergencies/rolled-back-node.md',
  },
  'replica set aside': {
    message: 'A replica that has diverged, or whose log was recovered, was moved to set-aside/.',
    effect: 'writes continue, without the records that were set aside',
    remedy:
      'read it with "sidelog restore FOLDER --accept-loss", as docs/emergencies/rolled-back-node.md explains',
  },
  'recovered with loss': {
    message: 'This is the first startup after "sidelog recover".',
    remedy: 'restart its clients, and start the other nodes with empty directories',
  },
};

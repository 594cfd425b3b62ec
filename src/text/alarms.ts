// For each warning and error in the server log: its effect on writes, and what to do about it. The logger
// adds these texts to a line unless the caller supplies its own. Programs match on event names, so the names
// must not change.

export interface Advice {
  /** Omitted if the caller supplies the effect. */
  readonly effect?: string;
  readonly remedy: string;
}

const WHILE_MAJORITY = 'writes continue on logs that still have a majority; an error follows if one has none';
const MORE_LOGS = 'delete logs, raise --max-logs, or keep streams under keys of one log';

export const ALARMS: Readonly<Record<string, Advice>> = {
  // Disks
  'records are refused': {
    effect: 'writes are refused on this node; reads, trims and deletions continue',
    remedy: 'free what ran out, or trim or delete logs; writes resume by themselves',
  },
  'budget used up': {
    effect: 'writes to this log are refused until its consumers catch up',
    remedy: 'check its consumers with "sidelog position list", or raise it with "sidelog log buffer"',
  },
  'disk full at start': {
    remedy: 'writes begin as soon as there is room',
  },
  'disk space unknown': {
    effect: 'writes continue, but a disk that fills up is not noticed in time',
    remedy: 'check the file system of the data directory',
  },
  'no room for a snapshot': {
    effect: 'nothing is lost, but trimmed records may keep their space',
    remedy: 'free some disk space',
  },
  'log upkeep failed': {
    effect: 'snapshots and retention of this log are delayed; nothing is lost',
    remedy: 'check the disk and the permissions of the data directory',
  },
  'log stopped': {
    effect: 'this replica takes no writes; other logs continue',
    remedy: 'check the disk; restart the node unless "sidelog cluster status" shows a repair',
  },
  'log cannot be opened': {
    effect: 'this replica serves no reads or writes; other logs continue',
    remedy: 'check the disk and restart the node; after a shortage it is retried by itself',
  },
  'log left out': {
    effect: 'this replica is not served; other logs continue',
    remedy: 'stop the node and run "sidelog verify"',
  },
  'log closed badly': {
    effect: 'the log is recovered when it is next opened',
    remedy: 'check the disk and the permissions of the data directory',
  },
  'read failed': {
    effect: 'this read was refused; writes continue',
    remedy: 'check the disk',
  },
  'data directory lost': {
    remedy: 'make sure that the original directory is mounted and that no other server uses it',
  },
  'expired log not deleted': {
    effect: 'writes continue; the deletion is retried',
    remedy: 'if this repeats, run "sidelog status"',
  },
  'deleted log left in place': {
    effect: 'writes continue; the deleted log keeps its disk space',
    remedy: 'check the disk and the permissions of the data directory',
  },
  'trash could not be removed': {
    effect: 'writes continue; the deleted log keeps its disk space',
    remedy: 'check the disk and the permissions of the data directory',
  },
  'trash left alone': {
    effect: 'writes continue; this deleted log can neither be undeleted nor expire',
    remedy: 'repair the folder, or stop the node and remove it',
  },

  // Damage
  'damage found': {
    effect: 'damaged records are never served; "sidelog status" shows whether writes continue',
    remedy: 'other replicas repair it; without them, stop the node and run "sidelog verify"',
  },
  'snapshot damaged': {
    effect: 'writes continue if an older snapshot or the entries can stand in',
    remedy: 'check the disk; if the log has stopped, stop the node and run "sidelog verify"',
  },
  'scrub failed': {
    effect: 'writes continue; the background check of this log is incomplete',
    remedy: 'check the disk',
  },
  'repair has failed': {
    effect: 'the replica stays damaged; writes continue while the log has a majority',
    remedy: 'it is retried; if this repeats, check the disk',
  },
  'catching up has failed': {
    effect: 'the replica stays behind; writes continue while the log has a majority',
    remedy: 'it is retried; if this repeats, check the disk and the network',
  },
  'replica lost': {
    effect: 'writes continue while the other replicas are a majority',
    remedy: 'it is rebuilt from them; check why this disk lost data',
  },
  'replica differs from the leader': {
    effect: 'writes continue on the other replicas, which lack acknowledged records',
    remedy: 'see "A host was rolled back" in docs/reference/recovery.md',
  },
  'replica set aside': {
    effect: 'writes continue, without the records that were set aside',
    remedy: 'see "A host was rolled back" in docs/reference/recovery.md',
  },
  'recovered with loss': {
    remedy: 'restart its clients, and start the other nodes with empty directories',
  },

  // The cluster
  'still in no cluster': {
    effect: 'this node serves no clients yet',
    remedy: 'start the missing nodes, or check --join and the firewall',
  },
  'node not heard': {
    effect: WHILE_MAJORITY,
    remedy: 'check that node; "sidelog cluster status" shows what is affected',
  },
  'majority lost': {
    effect: 'writes to these logs have stopped, unless only this node is cut off from the others',
    remedy:
      'start those nodes or repair the network; if they are permanently lost, see "sidelog cluster status"',
  },
  'member: fail': {
    effect: WHILE_MAJORITY,
    remedy: 'restart that node, or start an empty node under its name',
  },
  'member: deaf': {
    effect: 'writes continue; news of failures spreads more slowly',
    remedy: 'open the port for UDP',
  },
  'no datagrams between nodes': {
    remedy: 'make the port available for UDP',
  },
  'no connection between nodes': {
    effect: WHILE_MAJORITY,
    remedy: 'if this lasts, see docs/operating/troubleshooting.md',
  },
  'not reachable from other hosts': {
    effect: 'nodes and clients on other hosts cannot connect',
    remedy: 'check --listen and --advertise',
  },
  'the cluster does not take what this node says of itself': {
    effect: 'the other nodes keep its former name, address and zone',
    remedy: 'check --node-name, --advertise and --data-dir',
  },
  'the catalog was lost here, and is copied anew': {
    effect: 'writes continue while the other nodes are a majority',
    remedy: 'it is rebuilt from them; check why this disk lost data',
  },
  'a setting differs between nodes': {
    remedy: 'none during a rolling change; otherwise correct the setting and restart',
  },
  'called by a node with another history': {
    remedy: 'see "Split brain" in docs/reference/recovery.md',
  },
  'node is out of service': {
    effect: 'this node takes no writes and keeps its files',
    remedy: 'see "Split brain" in docs/reference/recovery.md to rejoin, or to read its records',
  },
  'standing not stored yet': {
    effect: 'this node is out of service, but would forget that at a restart',
    remedy: 'do not restart it until its disk takes writes again',
  },
  'cannot leave the cluster': {
    remedy: 'add a server before you take this one away',
  },
  'gossip keys not stored': {
    remedy: 'check the disk and the permissions of the data directory',
  },
  '--on-member-event failed': {
    effect: 'writes continue',
    remedy: 'fix the command; it is not run again for this event',
  },

  // Forwards and groups
  'forward is not set up': {
    effect: 'nothing is sent, and the spool refuses requests for this log; other writes continue',
    remedy: 'act on the reason; the forward then starts by itself',
  },
  'dead-letter log is not ready': {
    effect: 'the forward holds at the first record that is refused or lost',
    remedy: 'act on the reason, or name another deadLetterLog',
  },
  'forward has lost records': {
    effect: 'these records may never reach the upstream; the forward continues after them',
    remedy: 'see the dead-letter log; give the log a budget instead of a retention limit',
  },
  'forward wrote a dead letter': {
    effect: 'the forward continues after this record',
    remedy: 'read the dead-letter log; at most one such line is logged per second',
  },
  'forward changed by an administrator': {
    effect: 'the position, the origin or the dead letters of the forward have changed',
    remedy: 'none, if this was intended',
  },
  'forward goes back: the upstream lacks records that were sent': {
    effect: 'they are sent again, as far as this log still has them',
    remedy: 'check whether the upstream was restored from a backup',
  },

  // Clocks
  'wall clock jumped': {
    remedy: 'correct the clock if it is wrong; writes continue',
  },
  'wall clock differs from the other nodes': {
    remedy: 'check the time service of this host; writes continue',
  },
  'time not stored': {
    effect: 'writes continue; after a restart, retention may keep records longer',
    remedy: 'check the disk and the permissions of the data directory',
  },
  'time file damaged': {
    remedy: 'check the disk; writes continue',
  },
  'time file unreadable': {
    remedy: 'check the disk; writes continue',
  },

  // Access
  refused: {
    effect: 'the request was not carried out',
    remedy: 'if this client should be allowed, check its credentials and the policy',
  },
  'audit log not written': {
    effect: 'writes continue, but these audit lines are lost',
    remedy: 'check the disk and the permissions of the file',
  },
  'certificate expires soon': {
    effect: 'writes continue until then',
    remedy: 'run "sidelog certs renew", or replace the files; no restart is needed',
  },
  'certificate expired': {
    effect: 'new TLS connections fail',
    remedy: 'run "sidelog certs renew", or replace the files; no restart is needed',
  },
  'forward certificate expires soon': {
    effect: 'the forward delivers until then',
    remedy: 'run "sidelog certs renew NAME" at the authority, and copy client.pem here; no restart is needed',
  },
  'forward certificate expired': {
    effect: 'writes continue, but the upstream refuses the forward, so records wait here',
    remedy: 'run "sidelog certs renew NAME" at the authority, and copy client.pem here; no restart is needed',
  },
  'cluster secret includes formatting': {
    remedy: 'copy this file to every node unchanged',
  },
  'peers are taken without proof': {
    remedy: 'replace --insecure-peers with --cluster-secret-file or --tls-dir',
  },

  // The process
  'check this setting': {
    effect: 'the server starts with it',
    remedy: 'correct it before the next start',
  },
  'unknown environment variable': {
    remedy: 'correct or unset it',
  },
  'small thread pool': {
    remedy: 'restart with the default pool size',
  },
  'fewer connections than --max-connections': {
    effect: 'connections beyond this number are refused',
    remedy: 'raise the limit of open files (ulimit -n, LimitNOFILE)',
  },
  'fewer logs open at once than --max-logs': {
    effect: 'writes continue; beyond this number, logs take turns and are slower',
    remedy: 'raise the limit of open files (ulimit -n, LimitNOFILE)',
  },
  'log limit almost reached': {
    effect: 'writes continue; new logs will be refused at the limit',
    remedy: MORE_LOGS,
  },
  'log limit reached': {
    effect: 'new logs, including dead-letter logs and SQS queues, are refused; existing logs continue',
    remedy: MORE_LOGS,
  },
  'connection not accepted': {
    effect: 'open connections continue',
    remedy: 'if this repeats, raise the limit of open files',
  },
  'runtime warning': {
    effect: 'writes continue',
    remedy: 'report it if it repeats',
  },
  'not stopped in time': {
    remedy: 'check the disk, or raise --shutdown-grace',
  },
  'forward has unsent records': {
    effect: 'they stay in the data directory',
    remedy: 'start sidelog again with this directory and this forward',
  },
  'pool is not joined': {
    remedy: 'check the endpoint and the credentials with "sidelog bucket check"',
  },
  'pool is not listed': {
    remedy: 'none if the store comes back; else allow s3:ListBucket for the prefix',
  },
  'new instance did not start': {
    remedy: 'fix the cause, and restart sidelog',
  },
  crash: {
    effect: 'the process ends; acknowledged records are safe',
    remedy: 'start it again, and report this line',
  },
};

// The names, help texts and values of all metrics. Values are read when scraped: hot paths only add to plain
// number fields.
import { logLimitShare } from '../../node/log-limit.ts';
import { LATENCY_BOUNDS_MS } from '../../replica/counters.ts';
import { descriptorLimit, openDescriptors } from '../../start/start-checks.ts';
import { ErrorCode, errorName } from '../../wire/errors.ts';
import { Op } from '../../wire/ops.ts';
import { addBucket } from '../reports/bucket.ts';
import { addLinks } from '../reports/links.ts';
import { addPool } from '../reports/pool.ts';
import { addVerdict, verdictOf } from './cluster.ts';
import { addKeyIndexes } from '../reports/key-index.ts';
import { addKeys } from './logs.ts';
import { addMemory } from '../reports/memory.ts';
import { MetricsText } from './text.ts';
import { addPushes } from '../reports/pushes.ts';
import { nodeLags, slotBytes, slotsByName, stoppedLogs } from '../local-logs.ts';
import type { SidecarFacts } from '../status.ts';
import { addSenders } from '../reports/senders.ts';
import { addCrons } from '../reports/cron.ts';
import { addSchedules } from '../reports/schedules.ts';
import { addWork } from '../reports/forwards.ts';

/** Series of `sidelog_position_lag_records`. A node may have millions of positions, and a scrape must stay small. */
const LAGS_MAX = 1000;

/** The whole scrape. It changes nothing, so several scrapers can read it. */
export async function renderMetrics(facts: SidecarFacts): Promise<string> {
  const { cluster } = facts.node;
  const verdict = cluster === null ? null : await verdictOf(cluster);
  const text = new MetricsText();
  text.single('sidelog_info', 'gauge', 'Version and runtime of this node; always 1.', 1, {
    version: facts.version, node: facts.settings.nodeName, runtime: process.version, index_backend: facts.indexBackend, thread_pool: String(facts.threadPool),
  });
  text.single('sidelog_uptime_seconds', 'gauge', 'Seconds since startup.', facts.uptimeSeconds);
  text.single('sidelog_ready', 'gauge', '1 while /readyz answers 200.', facts.notReady === null ? 1 : 0);
  if (facts.certificateExpiresMs !== null) {
    text.single('sidelog_certificate_expiry_timestamp_seconds', 'gauge', 'When the certificate that is served expires, in Unix time.', facts.certificateExpiresMs / 1000);
  }
  const forwardExpiry = 'sidelog_forward_certificate_expiry_timestamp_seconds';
  text.metric(forwardExpiry, 'gauge', 'When the certificate that a forward presents expires, in Unix time.');
  for (const { forward, expiresMs } of facts.forwardCertificates) text.sample(forwardExpiry, expiresMs / 1000, { forward });
  addRequests(text, facts);
  addLogs(text, facts);
  addKeys(text, facts.node);
  addKeyIndexes(text, facts.work);
  addWork(text, facts.work);
  addPushes(text, facts.pushes);
  addSenders(text, facts.work.senders);
  addSchedules(text, facts.work);
  addCrons(text, facts.work);
  facts.spool.addMetrics(text);
  addRoom(text, facts);
  addMemory(text, facts.node);
  addBucket(text, facts.bucket);
  addPool(text, facts.pool);
  addLinks(text, facts.links);
  addPeers(text, facts);
  addMembers(text, facts);
  if (verdict !== null) addVerdict(text, verdict);
  addProcess(text, facts);
  text.histogram('sidelog_event_loop_delay_seconds', 'Event loop delay, sampled 20 times per second, or once per second while idle.', facts.node.counters.loopDelay, LATENCY_BOUNDS_MS);
  return text.toString();
}

function addRequests(text: MetricsText, { node: { counters } }: SidecarFacts): void {
  text.metric('sidelog_requests_total', 'counter', 'Requests received, by operation.');
  for (const [name, op] of Object.entries(Op)) {
    const count = counters.requests[op]!;
    if (count > 0) text.sample('sidelog_requests_total', count, { op: name });
  }
  text.metric('sidelog_errors_total', 'counter', 'Error responses, by code, except for requests that the client canceled.');
  for (const [code, count] of counters.errors) text.sample('sidelog_errors_total', count, { code: errorName(code) });

  text.single('sidelog_produce_bytes_total', 'counter', 'Bytes of record batches appended, over any interface.', counters.produceBytesIn);
  text.single('sidelog_produce_records_total', 'counter', 'Records committed.', counters.recordsProduced);
  text.single('sidelog_read_bytes_total', 'counter', 'Bytes of batches sent to readers.', counters.readBytesOut);
  text.histogram('sidelog_produce_seconds', 'From an append to its commit, over any interface; sampled once per group commit.', counters.produceLatency, LATENCY_BOUNDS_MS);
  text.histogram('sidelog_fsync_seconds', 'Duration of each fdatasync.', counters.syncLatency, LATENCY_BOUNDS_MS);
  text.single('sidelog_disk_written_bytes_total', 'counter', 'Bytes written to files.', counters.diskBytesWritten);
  text.single('sidelog_disk_read_bytes_total', 'counter', 'Bytes read from files.', counters.diskBytesRead);
}

function addLogs(text: MetricsText, { node }: SidecarFacts): void {
  const { counters } = node;
  const slots = slotsByName(node);
  text.single('sidelog_logs', 'gauge', 'Named logs.', slots.length);
  const share = logLimitShare(node.directory, node.context);
  text.single('sidelog_logs_limit_used_ratio', 'gauge', 'Logs of the whole cluster, divided by --max-logs.', share);
  text.single('sidelog_logs_open', 'gauge', 'Logs that are open.', node.replicas.opener.openCount);
  text.single('sidelog_logs_stopped', 'gauge', 'Logs that refuse records until an operator intervenes.', stoppedLogs(node).length);
  const leaderless = slots.filter(({ replica }) => replica?.condition.writes === ErrorCode.NO_LEADER);
  text.single('sidelog_logs_leaderless', 'gauge', 'Open logs whose leader this node does not know.', leaderless.length);
  text.single('sidelog_logs_in_trash', 'gauge', 'Deleted logs that can be undeleted.', node.replicas.trash.size);
  text.single('sidelog_log_opens_total', 'counter', 'Logs opened.', counters.logsOpened);
  text.single('sidelog_snapshots_written_total', 'counter', 'Snapshots written.', counters.snapshotsWritten);
  text.single('sidelog_segments_trimmed_total', 'counter', 'Segment files deleted by trims and retention.', counters.segmentsTrimmed);
  text.metric('sidelog_log_bytes', 'gauge', 'Size of each log that has been open since startup.');
  for (const slot of slots) {
    const bytes = slotBytes(slot);
    if (bytes > 0) text.sample('sidelog_log_bytes', bytes, { log: slot.name });
  }
  text.metric('sidelog_log_budget_bytes', 'gauge', 'Size at which an open log refuses records.');
  for (const { name, replica } of slots) {
    const budgetBytes = replica?.state.stream.rules.budgetBytes ?? 0;
    if (budgetBytes > 0) text.sample('sidelog_log_budget_bytes', budgetBytes, { log: name });
  }
  text.metric('sidelog_log_records', 'gauge', 'Records readable in each log that has been open since startup.');
  for (const slot of slots) {
    const replica = slot.replica ?? slot.figures;
    if (replica !== null) text.sample('sidelog_log_records', replica.committedEnd - replica.logStart, { log: slot.name });
  }
  text.metric('sidelog_position_lag_records', 'gauge', `Records between a named position and the end of its log: the ${LAGS_MAX} furthest behind, of logs that have been open since startup.`);
  for (const { log, position, lag } of nodeLags(node, LAGS_MAX)) text.sample('sidelog_position_lag_records', lag, { log, position });
}

/** Connections, memory and disk space. */
function addRoom(text: MetricsText, { node, listener }: SidecarFacts): void {
  const { counters } = node;
  const { space, memory } = node.context;
  text.single('sidelog_connections', 'gauge', 'Open connections of every kind.', listener.connectionCount);
  text.single('sidelog_connections_refused_total', 'counter', 'Connections refused because there were too many.', listener.refusedCount);
  text.single('sidelog_unwritten_bytes', 'gauge', 'Bytes accepted that wait for the disk.', memory.bytes);
  text.single('sidelog_memory_pauses_total', 'counter', 'Times reading from clients was stopped until the disk caught up.', counters.memoryPauses);
  text.single('sidelog_disk_free_bytes', 'gauge', 'Free bytes on the file system of the data.', space.freeBytes);
  text.single('sidelog_disk_reserve_bytes', 'gauge', 'Free bytes below which records are refused.', space.reserveBytes);
  text.single('sidelog_storage_full', 'gauge', '1 while records are refused for lack of space.', space.full ? 1 : 0);
  text.single('sidelog_damage_found_total', 'counter', 'Times that opening a log, a read or the background check found damage.', counters.damageFound);
}

function addPeers(text: MetricsText, { peers, settings, node: { cluster } }: SidecarFacts): void {
  if (peers === null) return;
  text.metric('sidelog_peer_alive', 'gauge', '1 while another server is reachable, by peer. Nodes without replicas are not listed.');
  for (const { nodeId, node, alive } of peers.list()) {
    // A node without replicas has no vote, and comes and goes with its app.
    if (cluster?.own.catalog.nodes.get(nodeId)?.role === 'forwarder') continue;
    text.sample('sidelog_peer_alive', alive ? 1 : 0, { peer: node });
  }
  text.single('sidelog_node_holds_replicas', 'gauge', '1 on a server, and 0 on a node without replicas.', settings.noReplicas ? 0 : 1);
  text.single('sidelog_peer_connections_failed_total', 'counter', 'Connections between nodes that failed, were refused or timed out.', peers.failedCount);
  text.single('sidelog_peer_messages_dropped_total', 'counter', 'Messages to other nodes that could not be sent.', peers.droppedCount);
}

function addMembers(text: MetricsText, { gossip }: SidecarFacts): void {
  if (gossip === null) return;
  const { probes, suspicions, health, dropped } = gossip.gossip.figures;
  const states = gossip.members().map(({ state }) => state);
  text.metric('sidelog_members', 'gauge', 'Nodes of the cluster, by state.');
  for (const state of ['alive', 'suspect', 'dead', 'left']) text.sample('sidelog_members', states.filter((one) => one === state).length, { state });
  text.single('sidelog_gossip_probes_total', 'counter', 'Members that this node has probed.', probes);
  text.single('sidelog_gossip_suspicions_total', 'counter', 'Times that any node suspected a member of having failed.', suspicions);
  text.single('sidelog_gossip_health', 'gauge', '0 while this node\'s probes succeed in time; up to 7 while the node itself is slow.', health);
  text.single('sidelog_gossip_dropped_total', 'counter', 'Datagrams dropped unread: forged, replayed or malformed.', dropped);
}

function addProcess(text: MetricsText, { node }: SidecarFacts): void {
  text.single('process_resident_memory_bytes', 'gauge', 'Resident memory.', process.memoryUsage.rss());
  const openFiles = openDescriptors();
  if (openFiles !== null) text.single('process_open_fds', 'gauge', 'Open file descriptors.', openFiles);
  const openFilesMax = descriptorLimit();
  if (openFilesMax !== null) text.single('process_max_fds', 'gauge', 'File descriptors that may be open.', openFilesMax);
  text.single('sidelog_clock_suspect', 'gauge', '1 while the wall clock is not trusted, after a jump or over four days of downtime.', node.context.clock.needsWarning ? 1 : 0);
}

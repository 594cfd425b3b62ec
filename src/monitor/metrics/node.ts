// The metrics of the process, its requests and its resources. Values are read when scraped: hot paths only add
// to plain number fields.
import { LATENCY_BOUNDS_MS } from '../../replica/counters.ts';
import { descriptorLimit, openDescriptors } from '../../start/start-checks.ts';
import { errorName } from '../../wire/errors.ts';
import { Op } from '../../wire/ops.ts';
import type { SidecarFacts } from '../status.ts';
import { type Metrics, metricsOf } from './table.ts';

const IDENTITY = metricsOf((facts: SidecarFacts) => facts)
  .gauge('sidelog_uptime_seconds', 'Seconds since startup.', (facts) => facts.uptimeSeconds)
  .per(['version', 'node', 'runtime', 'index_backend', 'thread_pool'], (facts) => [
    {
      version: facts.version,
      node: facts.settings.nodeName,
      runtime: process.version,
      index_backend: facts.indexBackend,
      thread_pool: facts.threadPool,
    },
  ])
  .gauge('sidelog_info', 'Version and runtime of this node; always 1.', () => 1);

export const READY_METRIC = metricsOf((facts: Pick<SidecarFacts, 'notReady'>) => facts).gauge(
  'sidelog_ready',
  '1 while /readyz returns 200.',
  ({ notReady }) => notReady === null,
);

const CERTIFICATE = metricsOf((facts: SidecarFacts) => facts.certificateExpiresMs).gauge(
  'sidelog_certificate_expiry_timestamp_seconds',
  "When the server's certificate expires, in Unix time.",
  (expiresMs) => expiresMs / 1000,
);

const REQUESTS = metricsOf(({ node }: SidecarFacts) => node.counters)
  .counter(
    'sidelog_produce_bytes_total',
    'Bytes of record batches appended, over any interface.',
    (counters) => counters.produceBytesIn,
  )
  .counter('sidelog_produce_records_total', 'Records committed.', (counters) => counters.recordsProduced)
  .counter(
    'sidelog_read_bytes_total',
    'Bytes of batches sent to readers.',
    (counters) => counters.readBytesOut,
  )
  .histogram(
    'sidelog_produce_seconds',
    'Time from an append to its commit, over any interface; sampled once per group commit.',
    LATENCY_BOUNDS_MS,
    (counters) => counters.produceLatency,
  )
  .per(['op'], ({ requests }) => Object.entries(Op).map(([op, code]) => ({ op, count: requests[code] })))
  .counter('sidelog_requests_total', 'Requests received, by operation.', ({ count }) => count || null)
  .per(['code'], ({ errors }) => [...errors].map(([code, count]) => ({ code: errorName(code), count })))
  .counter(
    'sidelog_errors_total',
    'Error responses, by code, except for requests that the client canceled.',
    ({ count }) => count,
  );

const CONNECTIONS = metricsOf(({ listener }: SidecarFacts) => listener)
  .gauge('sidelog_connections', 'Open connections of every kind.', (listener) => listener.connectionCount)
  .counter(
    'sidelog_connections_refused_total',
    'Connections refused because there were too many.',
    (listener) => listener.refusedCount,
  );

const RESOURCES = metricsOf(({ node }: SidecarFacts) => node.context)
  .histogram(
    'sidelog_fsync_seconds',
    'Duration of each fdatasync.',
    LATENCY_BOUNDS_MS,
    ({ counters }) => counters.syncLatency,
  )
  .counter(
    'sidelog_disk_written_bytes_total',
    'Bytes written to files.',
    ({ counters }) => counters.diskBytesWritten,
  )
  .counter(
    'sidelog_disk_read_bytes_total',
    'Bytes read from files.',
    ({ counters }) => counters.diskBytesRead,
  )
  .gauge('sidelog_unwritten_bytes', 'Accepted bytes that are not on disk yet.', ({ memory }) => memory.bytes)
  .counter(
    'sidelog_memory_pauses_total',
    'Times that the server paused reading from clients until the disk caught up.',
    ({ counters }) => counters.memoryPauses,
  )
  .gauge(
    'sidelog_disk_free_bytes',
    "Free bytes on the data directory's file system.",
    ({ space }) => space.freeBytes,
  )
  .gauge(
    'sidelog_disk_reserve_bytes',
    'Free bytes below which records are refused.',
    ({ space }) => space.reserveBytes,
  )
  .gauge('sidelog_storage_full', '1 while records are refused for lack of space.', ({ space }) => space.full)
  .counter(
    'sidelog_damage_found_total',
    'Times that the node has found damage in its files.',
    ({ counters }) => counters.damageFound,
  )
  .gauge(
    'sidelog_clock_suspect',
    '1 while the wall clock is not trusted, after a jump or over a year of downtime.',
    ({ clock }) => clock.needsWarning,
  )
  .histogram(
    'sidelog_event_loop_delay_seconds',
    'Event loop delay, sampled 20 times per second, or once per second while idle.',
    LATENCY_BOUNDS_MS,
    ({ counters }) => counters.loopDelay,
  )
  .gauge('process_resident_memory_bytes', 'Resident memory.', () => process.memoryUsage.rss());

export const NODE_METRICS: readonly Metrics<SidecarFacts>[] = [
  IDENTITY,
  READY_METRIC,
  CERTIFICATE,
  REQUESTS,
  CONNECTIONS,
  RESOURCES,
  metricsOf(() => openDescriptors()).gauge('process_open_fds', 'Open file descriptors.', (count) => count),
  metricsOf(() => descriptorLimit()).gauge(
    'process_max_fds',
    'The limit of open file descriptors.',
    (count) => count,
  ),
];

// Formats the results of `sidelog bench` as human-readable lines.
import { formatSize } from '../../text/units.ts';
import { counted } from '../output/output.ts';
import type { DiskStats } from './disk.ts';
import type { Latency, Throughput } from './meter.ts';
import type { ServerStats } from './server.ts';

const LABEL_COLUMNS = 26;
/** Above this latency, syncs are the bottleneck for a single writer, regardless of other load on the host. */
const SLOW_SYNC_MS = 5;

export function describeDisk({ dir, inMemory, sync, writeBytesPerSecond }: DiskStats): string[] {
  const lines = [
    `The disk of ${dir}, without sidelog:`,
    row('a small write and sync', latency(sync)),
    row('large writes, synced', `${formatSize(writeBytesPerSecond)}/s`),
  ];
  if (inMemory) lines.push('  This folder is in memory: what is stored there does not survive a reboot.');
  if (sync.p50Ms > SLOW_SYNC_MS) {
    lines.push('  Syncs are slow here. Append in batches or concurrently, so that many records share one.');
  }
  return lines;
}

export function describeServer(stats: ServerStats): string[] {
  const { node, leader, replicas, recordBytes, single, concurrent, batched, read } = stats;
  const copies = replicas > 1 ? `${replicas} replicas, synced on a majority` : 'one replica, synced';
  const lines = [
    `Node ${node}, with records of ${formatSize(recordBytes)} (${copies} before each ack):`,
    row('append one at a time', latency(single)),
    row(`append ${concurrent.inFlight} at a time`, throughput(concurrent)),
    row(`append in batches of ${batched.batchRecords}`, throughput(batched)),
    row('read', throughput(read)),
  ];
  if (leader !== node && leader !== '') {
    lines.push(`  Node ${leader} led the log, so each append took one more hop.`);
  }
  return lines;
}

function row(label: string, stats: string): string {
  return `  ${label.padEnd(LABEL_COLUMNS)}${stats}`;
}

function latency({ perSecond, p50Ms, p99Ms }: Latency): string {
  const rate = `${rounded(perSecond).toLocaleString('en')} a second`;
  return `${rate}; typically ${rounded(p50Ms)} ms, 99 % within ${rounded(p99Ms)} ms`;
}

function throughput({ perSecond, bytesPerSecond }: Throughput): string {
  return `${counted(rounded(perSecond), 'record')} a second, ${formatSize(bytesPerSecond)}/s`;
}

/** Rounds to two significant digits, because a one-second run is no more precise than that. */
function rounded(value: number): number {
  return Number(value.toPrecision(2));
}

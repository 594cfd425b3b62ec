// `sidelog status`: gets /status over HTTP from the server's port. A person sees a table, a pipe gets JSON.
import { setTimeout as sleep } from 'node:timers/promises';
import { describeLoss } from '../monitor/lost-records.ts';
import type { Status } from '../monitor/status.ts';
import type { PeerView } from '../peers/peers.ts';
import { formatSize, parseDuration } from '../text/units.ts';
import { Exit } from './command.ts';
import type { Command } from './command.ts';
import { CONNECTION_OPTIONS, connectOptions, parsedOption } from './connection.ts';
import type { ServerOptions } from './connection.ts';
import { formatAge } from './output/output.ts';
import { fetchPage } from './page.ts';
import { describeReports, summaryRows } from './status-reports.ts';
import { printJson, writeStdout } from './output/stdout.ts';
import { formatTable } from './output/terminal.ts';

/** Between two attempts of --wait. */
const WAIT_STEP_MS = 100;
/** Readers in the table; JSON has more. */
const READERS_SHOWN = 10;

export const statusCommand: Command = {
  name: 'status',
  summary: 'show the health and activity of a server',
  options: {
    wait: { type: 'string', hint: 'DURATION', help: 'wait up to this long, such as 30s, until the server is ready' },
    json: { type: 'boolean', help: 'print the full response as JSON (default when piped)' },
    ...CONNECTION_OPTIONS,
  },
  details: `"data directory" is the disk space that the node occupies, as du counts it. A node with many logs
measures it in the background, and shows the previous result with its age.

Exits 1 when the server is not ready or a log has stopped.`,
  async run({ values }) {
    const status = await readyStatus(connectOptions(values), parsedOption(values, 'wait', parseDuration) ?? 0);
    if (values['json'] === true || !process.stdout.isTTY) printJson(status);
    else void writeStdout(describe(status));
    return status.ready && status.stopped.length === 0 ? Exit.ok : Exit.failed;
  },
};

/** The status once the server is ready, or whatever there is after `waitMs`. */
async function readyStatus(connect: ServerOptions, waitMs: number): Promise<Status> {
  const untilMs = performance.now() + waitMs;
  for (;;) {
    const isLast = performance.now() >= untilMs;
    try {
      const status = await fetchPage<Status>(connect, '/status', 'stopped');
      if (status.ready || isLast) return status;
    } catch (error) {
      if (isLast) throw error;
    }
    await sleep(WAIT_STEP_MS);
  }
}

function describe(status: Status): string {
  const rows: string[][] = [
    ['node', `${status.node}, sidelog ${status.version} on Node ${status.runtime}, up ${formatAge(status.uptimeSeconds * 1000)}`],
    ['address', status.address],
    ['state', status.ready ? 'ready' : `not ready: ${status.notReady}`],
    ['logs', `${status.logs}, ${formatSize(status.bytes)} in segments`],
    ['disk', `${formatSize(status.freeBytes)} free, ${formatSize(status.reserveBytes)} kept in reserve${status.storageFull ? `: FULL, records are refused: ${status.storageReason}` : ''}`],
    ...summaryRows(status),
    ['connections', String(status.connections)],
    ['index backend', status.indexBackend],
    ['thread pool', String(status.threadPool)],
    ...(status.clockSuspect ? [['clock', describeClock(status)]] : []),
    ...(status.ready && status.newestVersion > status.activeVersion ? [['active version', upgradeAdvice(status)]] : []),
    ...status.peers.map((peer): [string, string] => ['other node', describePeer(peer)]),
    ...(status.notes ?? []).map((note): [string, string] => ['note', note]),
    ...status.stopped.map(({ log, reason }): [string, string] => ['stopped', `${log}: ${reason}`]),
    ...status.overtakenPositions.slice(0, READERS_SHOWN).map((one) => ['consumer', `${one.log}: ${describeLoss(one)}`]),
  ];
  return formatTable(rows) + describeReports(status) + describeReaders(status);
}

function describeClock({ timeMs }: Status): string {
  const stamp = timeMs === undefined ? '' : `, records get the time ${new Date(timeMs).toISOString()}`;
  const rule = "check the host's clock; after a jump or over a year of downtime, it is trusted in 10 minutes";
  return `not trusted yet${stamp}, retention by age waits; ${rule}`;
}

function upgradeAdvice({ activeVersion, newestVersion }: Status): string {
  return `${activeVersion}; some features need ${newestVersion}: run sidelog upgrade finalize`;
}

function describePeer({ node, address, alive, leads, freeBytes, unreachable }: PeerView): string {
  if (unreachable) return `${node} at ${address}: ${alive ? 'heard, but' : 'NOT HEARD'}: ${unreachable}`;
  const load = leads === null || freeBytes === null ? '' : `, leads ${leads} logs, ${formatSize(freeBytes)} free`;
  return `${node} at ${address}: ${alive ? `heard${load}` : 'NOT HEARD'}`;
}

function describeReaders(status: Status): string {
  // Forwards and groups have positions too, and tables of their own.
  const readers = status.readers.filter(({ position }) => !position.includes(':'));
  if (readers.length === 0) return '';
  const rows = readers.slice(0, READERS_SHOWN).map(({ log, position, lag }) => [log, position, String(lag)]);
  return `\n${formatTable([['LOG', 'POSITION', 'RECORDS BEHIND'], ...rows])}`;
}

// `sidelog bench`: measures the local disk and a server or cluster in a few seconds.
import { resolve } from 'node:path';
import { lacksMajority } from '../../catalog/diagnosis.ts';
import { CLUSTER_LOG } from '../../catalog/types.ts';
import { type Client, ErrorCode, SidelogError } from '../../client/client.ts';
import type { Status } from '../../monitor/status.ts';
import { formatSize } from '../../text/units.ts';
import { durationOption, sizeOption } from '../amounts.ts';
import { fetchCluster } from '../cluster/page.ts';
import {
  CliError,
  type Command,
  type CommandInput,
  Exit,
  type ExitCode,
  type OptionValues,
} from '../command.ts';
import { CONNECTION_OPTIONS, connectOptions, setting, withClient } from '../connection.ts';
import { Interrupt } from '../interrupt.ts';
import { JSON_OPTION, printResult, wantsJson } from '../output/output.ts';
import { fetchPage } from '../page.ts';
import { type DiskStats, measureDisk } from './disk.ts';
import type { Limits } from './meter.ts';
import { describeDisk, describeServer } from './report.ts';
import { ServerBench, type ServerStats } from './server.ts';
import { writeWarning } from '../output/stdout.ts';

const RECORD_SIZE_DEFAULT = 100;
const STEP_MS_DEFAULT = 1_000;
const STEP_MS_MAX = 60_000;
/** Maximum bytes that a step may write per second of its duration. */
const STEP_SIZE_PER_SECOND = 64 * 1024 * 1024;
/**
 * A step writes at most FREE_SHARE of the server's free space. That share must be at least STEP_SIZE_MIN
 * bytes.
 */
const FREE_SHARE = 0.02;
const STEP_SIZE_MIN = 1024 * 1024;

export const benchCommand: Command = {
  name: 'bench',
  summary: 'measure the throughput and latency of this disk and server',
  options: {
    size: { type: 'string', hint: 'SIZE', help: `size of each record (default ${RECORD_SIZE_DEFAULT}B)` },
    duration: { type: 'string', hint: 'DURATION', help: 'length of each step, at most 1m (default 1s)' },
    dir: {
      type: 'string',
      hint: 'DIR',
      help: 'a folder on the disk to measure (default: SIDELOG_DATA_DIR, else the current folder)',
    },
    'disk-only': { type: 'boolean', help: 'measure only the disk; no server is needed' },
    ...JSON_OPTION,
    ...CONNECTION_OPTIONS,
  },
  details: [
    'The benchmark slows down other clients. It needs admin, produce and consume on a temporary log,',
    'sidelog-bench-*, which it deletes even after Ctrl-C. It measures the disk of the local host.',
  ].join('\n'),
  run,
};

async function run({ values }: CommandInput): Promise<ExitCode> {
  const recordBytes = sizeOption(values, 'size') ?? RECORD_SIZE_DEFAULT;
  const durationMs = durationOption(values, 'duration') ?? STEP_MS_DEFAULT;
  if (durationMs < 1 || durationMs > STEP_MS_MAX) {
    throw new CliError('--duration: expected 1ms to 1m', Exit.usage);
  }
  const interrupt = new Interrupt();
  // SIGHUP means that the terminal was closed.
  process.on('SIGHUP', () => interrupt.raise());
  const bytesMax = STEP_SIZE_PER_SECOND * Math.max(1, durationMs / 1000);
  const limits: Limits = { durationMs, bytesMax, isStopped: () => interrupt.raised };
  const tell = (lines: readonly string[]): void => {
    if (!wantsJson(values) && !interrupt.raised) printResult(values, null, ...lines);
  };
  const measure = async (client: Client | null) => {
    if (client !== null) await demandMajority(values);
    const serverLimits = client === null ? limits : await withinFreeSpace(values, limits);
    const bench = client === null ? null : new ServerBench(client, recordBytes, serverLimits);
    const disk = await diskStats(values, limits);
    if (disk !== null) tell(describeDisk(disk));
    const server = bench === null || interrupt.raised ? null : await serverStats(bench, interrupt);
    if (server !== null) tell(describeServer(server));
    return { disk, server };
  };
  const stats = await (values['disk-only'] === true ? measure(null) : withServer(values, measure));
  if (wantsJson(values) && !interrupt.raised) printResult(values, stats);
  return interrupt.done();
}

async function withServer<T>(values: OptionValues, use: (client: Client) => Promise<T>): Promise<T> {
  try {
    return await withClient(values, use);
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    const isRefused = error.cause instanceof SidelogError && error.cause.code === ErrorCode.FORBIDDEN;
    if (!isRefused && error.exitCode !== Exit.unreachable) throw error;
    const advice = isRefused
      ? 'the bench needs admin, produce and consume on logs named sidelog-bench-*'
      : 'to measure the disk alone: sidelog bench --disk-only';
    throw new CliError(`${error.message}; ${advice}`, error.exitCode);
  }
}

/**
 * Rejects with CliError if the cluster has no majority. Creating the benchmark log would otherwise hang
 * without a message.
 */
async function demandMajority(values: OptionValues): Promise<void> {
  // A single node has no /cluster page, and the client may lack permission to read it.
  const status = await fetchCluster(connectOptions(values)).catch(() => null);
  const own = status?.logs.find(({ name }) => name === CLUSTER_LOG);
  if (own === undefined || !lacksMajority(own.replicas)) return;
  throw new CliError(`the cluster cannot create the bench's log: ${own.problem}; ${own.remedy}`);
}

/**
 * Caps the bytes written by the server's free space, because a full disk would make the server reject other
 * clients' records and empty the trash. Rejects with CliError if too little space is free.
 */
async function withinFreeSpace(values: OptionValues, limits: Limits): Promise<Limits> {
  const status = await fetchPage<Status>(connectOptions(values), '/status', 'stopped').catch(() => null);
  // The client may lack permission to read the status.
  if (status === null) return limits;
  const freeBytes = Math.max(0, status.freeBytes - status.reserveBytes);
  if (freeBytes * FREE_SHARE < STEP_SIZE_MIN) {
    const needed = formatSize(STEP_SIZE_MIN / FREE_SHARE);
    throw new CliError(
      `the server has room for ${formatSize(freeBytes)}; the benchmark needs ${needed} free`,
    );
  }
  return { ...limits, bytesMax: Math.min(limits.bytesMax, freeBytes * FREE_SHARE) };
}

/**
 * Measures the disk. Returns null if no --dir was given and the default directory is not writable, as in a
 * container.
 */
async function diskStats(values: OptionValues, limits: Limits): Promise<DiskStats | null> {
  const dir = resolve(typeof values['dir'] === 'string' ? values['dir'] : (setting({}, 'data-dir') ?? '.'));
  try {
    return await measureDisk(dir, limits);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === undefined) throw error;
    const reason = message.replace(/^\w+: /, '').split(',')[0];
    const failure = `cannot measure the disk of ${dir}: ${reason}; name a writable folder with --dir`;
    if (values['dir'] !== undefined || values['disk-only'] === true) throw new CliError(failure);
    writeWarning(failure);
    return null;
  }
}

/**
 * Measures the server, or returns null after a signal. In that case the log is deleted immediately, because
 * the command has less than a second left to run.
 */
async function serverStats(bench: ServerBench, interrupt: Interrupt): Promise<ServerStats | null> {
  const stopped = new Promise<null>((stop) => interrupt.whenRaised(() => stop(null)));
  try {
    return await Promise.race([bench.measure(), stopped]);
  } finally {
    const isDeleted = await interrupt.finish(bench.cleanUp()).catch(() => false);
    if (!isDeleted) {
      process.stderr.write(
        `sidelog: the log may still be there; delete it: sidelog log delete ${bench.log}\n`,
      );
    }
  }
}

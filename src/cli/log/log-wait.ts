// `sidelog log wait`: waits until a mirror has everything that its source had when the command began.
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, ErrorCode, SidelogError } from '../../client/client.ts';
import { invoke } from '../../client/invoke.ts';
import { parseDuration } from '../../text/units.ts';
import { MIRROR_ROLE, type RoleResponse } from '../../wire/operations/mirrors.ts';
import type { MirrorStatus } from '../../wire/statistics.ts';
import { CliError, type OptionValues } from '../command.ts';
import { connectOptions, parsedOption } from '../connection.ts';
import { printResult } from '../output/output.ts';
import { printable } from '../../text/printable.ts';
import { fetchPage } from '../page.ts';
import type { LogCommand } from './log.ts';
import { writeWarning } from '../output/stdout.ts';

const PAUSE_MS = 100;
/** A longer wait tells its reason on stderr. */
const QUIET_MS = 5_000;

type Progress = Pick<RoleResponse, 'warnings' | 'sourceOffset'> & { readonly lacks: string };

export const WAIT: LogCommand = {
  name: 'log wait',
  operands: 'LOG',
  arity: [1, 1],
  summary: 'wait until a mirror has everything that its source has now',
  options: {
    timeout: { type: 'string', hint: 'TIME', help: 'exit with 1 after this long (default: no limit)' },
  },
  details:
    "Run it at the standby. It covers the source's records, scheduled records, positions, groups and crons, in " +
    'every partition. It exits with 1 if the mirror cannot get them all.',
  prepare({ values, operands: [log] }) {
    const timeoutMs = parsedOption(values, 'timeout', parseDuration) ?? Infinity;
    return async (client) => {
      const { warnings, sourceOffset } = await waitFor(client, values, log!, timeoutMs);
      for (const warning of warnings) writeWarning(warning);
      printResult(values, { log, sourceOffset, warnings }, `Mirror "${log}" has caught up with its source.`);
    };
  },
};

async function waitFor(
  client: Client,
  values: OptionValues,
  log: string,
  timeoutMs: number,
): Promise<Progress> {
  const beganMs = performance.now();
  for (let told = ''; ; await sleep(PAUSE_MS)) {
    const progress = await ask(client, values, log, beganMs);
    if (progress.lacks === '') return progress;
    const [reason, waitedMs] = [printable(progress.lacks), performance.now() - beganMs];
    if (waitedMs >= timeoutMs) throw new CliError(`timed out: ${reason}`);
    if (waitedMs < QUIET_MS || reason === told) continue;
    process.stderr.write(`sidelog: waiting: ${reason}\n`);
    told = reason;
  }
}

async function ask(client: Client, values: OptionValues, log: string, beganMs: number): Promise<Progress> {
  try {
    return await progressOf(client, log, beganMs);
  } catch (error) {
    if (!(error instanceof SidelogError) || error.code !== ErrorCode.LOG_NOT_FOUND) throw error;
    // A mirror creates its log at its first contact with the source.
    const { mirrors } = await fetchPage<{ mirrors: MirrorStatus[] }>(
      connectOptions(values),
      '/status',
      'mirrors',
    ).catch(() => ({ mirrors: [] }));
    const mirror = mirrors.find((one) => one.log === log);
    // The mirror may have created a topic meanwhile, whose status names only its partitions.
    if (mirror === undefined) return progressOf(client, log, beganMs);
    return {
      lacks: `${log} has not reached its source: ${mirror.lastError || 'it is connecting'}`,
      warnings: [],
      sourceOffset: undefined,
    };
  }
}

async function progressOf(client: Client, log: string, beganMs: number): Promise<Progress> {
  const request = { log, promotes: 0, waitedMs: Math.floor(performance.now() - beganMs) } as const;
  const { lacks, ...response } = await invoke(Client.contextOf(client), MIRROR_ROLE, request);
  if (lacks === undefined)
    throw new CliError(`the leader of ${log} must be writable, and run release 0.11 or newer`);
  return { ...response, lacks };
}

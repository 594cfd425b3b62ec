// The offline commands on a simulated disk. They call the same functions in the same order as src/cli/offline/.
import { backUp } from '../../../src/node/backup/back-up.ts';
import { tryCopy } from '../../../src/node/backup/copy-logs.ts';
import { LogFiles, LOGS } from '../../../src/node/logs/files.ts';
import { checkLog, findLogs, type LogCheck, tryAcceptLossOf } from '../../../src/node/offline.ts';
import { acceptLoss, becomeRestored, planRecovery } from '../../../src/node/recover.ts';
import { SimDisk } from '../../support/sim-disk.ts';
import { demand } from '../core/failure.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { RemedySite } from './site.ts';

const yieldTurn = async (): Promise<void> => {};

/** Returns a stopped node's disk as another process sees it. */
export function offlineDisk(node: SimNode): SimDisk {
  const disk = new SimDisk();
  disk.media = node.disk.media;
  return disk;
}

async function verify(disk: SimDisk): Promise<LogCheck[]> {
  const checks: LogCheck[] = [];
  const options = { disk, yieldTurn, repairIndex: false, progress: () => {} };
  for (const found of await findLogs(disk)) checks.push(await checkLog(found, options));
  return checks;
}

/** Returns what `verify` announces for each folder. A damaged range announces the loss of its records. */
export async function preview(disk: SimDisk): Promise<Map<string, string[]>> {
  const linesOf = ({ report, effects }: LogCheck): string[] => [
    ...effects,
    ...(report?.damage ?? []).map(({ reason }) => `records: ${reason}`),
  ];
  return new Map((await verify(disk)).map((check) => [check.folder, linesOf(check)]));
}

export async function verifyAcceptingLoss(site: RemedySite, disk: SimDisk): Promise<void> {
  for (const found of await findLogs(disk)) {
    for (const line of await tryAcceptLossOf(found, disk, yieldTurn)) site.say(`ACCEPTED ${line}`);
  }
}

export async function recover(site: RemedySite, disk: SimDisk): Promise<void> {
  const nowMs = site.client.node.clock.wallMs();
  const { carryOut } = await planRecovery({ disk, newId: () => newId(site), nowMs, yieldTurn });
  for (const line of await carryOut()) site.say(`ACCEPTED ${line}`);
}

export async function backup(site: RemedySite, source: SimDisk): Promise<SimDisk> {
  const ports = await copyPorts(site, source);
  // No server runs on this copy of a disk, so nothing can confirm the progress that it stored in its last second.
  const faults = (await backUp(ports)).faults.filter(
    (fault) => !fault.includes('records that the consumers of log'),
  );
  demand(faults.length === 0, 'backup', () => `the backup is incomplete: ${faults.join('; ')}`);
  return ports.target;
}

export async function restore(site: RemedySite, source: SimDisk): Promise<SimDisk> {
  const ports = await copyPorts(site, source);
  const { target } = ports;
  const lines: string[] = [];
  for (const found of await new LogFiles(source).look()) await tryCopy(ports, found, lines, 1);
  for (const found of await new LogFiles(target).look())
    lines.push(...(await acceptLoss(found, target, yieldTurn)));
  for (const line of lines) site.say(`ACCEPTED ${line}`);
  await becomeRestored(target, site.isCluster, () => newId(site));
  return target;
}

async function copyPorts(site: RemedySite, source: SimDisk) {
  const target = new SimDisk();
  await target.makeDirectory(LOGS);
  return { source, target, yieldTurn, sleep: (ms: number) => site.sleep(ms), monotonicMs: () => site.nowMs };
}

function newId({ prng }: RemedySite): string {
  return prng.bytes(16).toString('hex');
}

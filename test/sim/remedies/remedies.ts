// The procedures of docs/reference/recovery.md. Each one damages a stopped site, applies a remedy, and starts the site.
import { CLUSTER_LOG } from '../../../src/catalog/types.ts';
import { DiskError } from '../../../src/index/disk.ts';
import { DamageError } from '../../../src/segment/damage.ts';
import { ignoreError } from '../../../src/wire/errors.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import type { SimDisk } from '../../support/sim-disk.ts';
import * as commands from './commands.ts';
import { ALL_FAULTS, describeFaults, inflict, LOG_FAULTS, MISSING_FILES } from './faults.ts';
import type { Incident } from './incident.ts';
import { Loss } from './loss.ts';
import { CREATE_LOG, outcomeOf, PREVIEW_RECOVERY, RECOVER_LOG, stateOf } from './requests.ts';
import type { RemedySite } from './site.ts';
import { storedLogs } from './stored-log.ts';

export interface Remedy {
  readonly name: string;
  readonly nodeCount: number;
  apply(incident: Incident): Promise<void>;
}

/** Long enough for retention and compaction to run, or for a cluster to repair what it can. */
const SETTLING_MS = 12_000;

async function acceptLoss(incident: Incident): Promise<void> {
  const { site } = incident;
  const disk = commands.offlineDisk(site.client.node);
  await incident.damageAndPreview(disk, ALL_FAULTS);
  await commands.verifyAcceptingLoss(site, disk);
  await site.start();
}

/** The operator learns of the damage from a node that runs with it. */
async function acceptLossAfterStartup(incident: Incident): Promise<void> {
  const { site } = incident;
  await incident.damageAndPreview(commands.offlineDisk(site.client.node), ALL_FAULTS);
  await site.start();
  await site.sleep(SETTLING_MS);
  await site.stop('shutdown');
  await commands.verifyAcceptingLoss(site, commands.offlineDisk(site.client.node));
  await site.start();
}

async function putBack(incident: Incident): Promise<void> {
  const { site, workloads, casualties } = incident;
  incident.damage([site.client.node.disk], MISSING_FILES);
  await site.start();
  const work = workloads.map((workload) => workload.runDegraded && outcomeOf(workload.runDegraded(site)));
  await Promise.all([...work, site.sleep(SETTLING_MS)]);
  await site.stop('shutdown');
  for (const casualty of casualties.values()) {
    for (const fault of casualty.damages[0]!.faults) fault.undo(site.client.node.disk);
    casualty.loss = new Loss();
  }
  await site.start();
  for (const workload of workloads) await workload.afterPutBack?.(site);
}

async function restore(incident: Incident): Promise<void> {
  const { site } = incident;
  const backup = await commands.backup(site, commands.offlineDisk(site.client.node));
  if (site.prng.chance(0.8)) await incident.damageAndPreview(backup, LOG_FAULTS);
  await continueFrom(site, await commands.restore(site, backup));
}

async function recover(incident: Incident): Promise<void> {
  const { site } = incident;
  const disk = commands.offlineDisk(site.client.node);
  const catalog = storedLogs(disk).find(({ name }) => name === CLUSTER_LOG)!;
  await incident.damageAndPreview(disk, ALL_FAULTS);
  // The survivor has a replica of every log, so damage to its catalog must cost nothing.
  if (site.prng.chance(0.3)) site.say(describeFaults(inflict(disk, catalog, LOG_FAULTS, site.prng)));
  await commands.recover(site, disk);
  await continueFrom(site, disk);
}

async function continueFrom(site: RemedySite, disk: SimDisk): Promise<void> {
  for (const node of site.nodes) node.wipe();
  site.client.node.mount(disk.media);
  await site.start();
  if (site.isCluster) await site.until('every log has its replicas', () => site.cluster.unfinished() === '');
}

/** The logs are damaged in the trash. Forwards and mirrors would create their logs again, so those are not deleted. */
async function undelete(incident: Incident): Promise<void> {
  const { site, workloads } = incident;
  const { client } = site;
  site.isHubReachable = false;
  await site.start();
  const deleted = await Promise.all(
    workloads.flatMap((one) => (one.forwardOn || one.mirrorOn ? [] : stateOf(client, one.log))),
  );
  for (const { log } of deleted) await client.call((logs) => logs.delete({ log }));
  await site.sleep(2_000);
  await site.stop('shutdown');
  site.isHubReachable = true;
  await acceptLoss(incident);
  for (const { log, logUid } of deleted) {
    await client.invoke(CREATE_LOG, { ...DEFAULT_SETTINGS, log, restoreUid: logUid });
  }
}

/** Every replica is damaged. The operator recovers the logs for which the status advises it. */
async function clusterRecover(incident: Incident): Promise<void> {
  const { site } = incident;
  incident.damage(
    site.nodes.map(({ disk }) => disk),
    LOG_FAULTS,
  );
  await site.start();
  await site.sleep(2 * SETTLING_MS);
  await recoverAsAdvised(incident);
  await readEveryEntry(site);
  await site.sleep(2 * SETTLING_MS);
  await recoverAsAdvised(incident);
}

/** Reveals the damage that no request has met yet, as the scrubber eventually does. */
async function readEveryEntry({ nodes }: RemedySite): Promise<void> {
  for (const slot of nodes.flatMap(({ node }) => node!.replicas.slots())) {
    const { replica } = slot;
    const check = replica?.log.check(replica.log.durableIndex, () => slot.replica === replica);
    await check?.catch(ignoreError([DamageError, DiskError], false));
  }
}

async function recoverAsAdvised(incident: Incident): Promise<void> {
  const { site } = incident;
  const { logs } = await site.client.node.node!.cluster!.status();
  for (const { name, recovery, problem, remedy } of logs) {
    site.say(`status of ${name}: ${problem}; ${remedy}`);
    if (recovery === undefined) continue;
    let preview = { isChecked: false, effect: '', losses: [] as string[] };
    await site.until(`the source of ${name} is checked`, async () => {
      preview = await site.client.invoke(PREVIEW_RECOVERY, { log: name, preview: true });
      return preview.isChecked;
    });
    if (preview.effect === '') continue;
    incident.announce(name, [`records: ${preview.effect}`, ...preview.losses]);
    const { logUid } = await site.client.invoke(RECOVER_LOG, { log: name });
    if (logUid === '') incident.noteDeletion(name);
    site.counters.ended('recovered log', 0);
  }
}

const VERIFY: Remedy = { name: 'verify --accept-loss', nodeCount: 1, apply: acceptLoss };

/** Consecutive seeds take turns. */
export const REMEDIES: readonly Remedy[] = [
  VERIFY,
  VERIFY,
  { name: 'verify --accept-loss after a startup', nodeCount: 1, apply: acceptLossAfterStartup },
  { name: 'put back', nodeCount: 1, apply: putBack },
  { name: 'undelete', nodeCount: 1, apply: undelete },
  { name: 'restore', nodeCount: 1, apply: restore },
  { name: 'restore of a cluster', nodeCount: 3, apply: restore },
  { name: 'recover', nodeCount: 3, apply: recover },
  { name: 'cluster recover', nodeCount: 3, apply: clusterRecover },
  VERIFY,
];

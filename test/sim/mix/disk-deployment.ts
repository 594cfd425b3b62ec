// A single node or a cluster on local disks, which is also backed up under load and then restored.
import { backUp } from '../../../src/node/backup/back-up.ts';
import { NO_SYNC_NOTE } from '../../../src/node/backup/sync-check.ts';
import { LOGS } from '../../../src/node/logs/files.ts';
import { becomeRestored } from '../../../src/node/recover.ts';
import { SimDisk } from '../../support/sim-disk.ts';
import { hideSyncNote } from '../../support/without-sync-note.ts';
import { demand } from '../core/failure.ts';
import { Installation } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { FaultKind } from '../options.ts';
import { lagBehindHandoff, lagReplicas, waitUntilInSync } from './lagging.ts';
import type { Deployment, Handoff, Mix } from './mix.ts';

/** These faults may drop or expire a result, so the checkers could no longer require one. */
const WITHOUT: FaultKind[] = ['clockJump', 'diskErrors', 'diskFull'];

interface Backup {
  readonly disk: SimDisk;
  readonly faults: readonly string[];
  readonly warnings: readonly string[];
}

export class DiskDeployment implements Deployment {
  readonly #mix: Mix;
  readonly #site: Installation;
  #isBackingUp = false;

  constructor(mix: Mix, nodeCount: number) {
    this.#mix = mix;
    this.#site = new Installation(mix.stage, 'n', nodeCount, WITHOUT);
    this.#site.onSettled = ({ process, node, service, stopping }) => {
      if (!stopping) mix.addServer({ process: process!, node: node!, service: service! });
    };
    this.#site.onClosing = ({ process }) => mix.removeServers(process);
  }

  start(): void {
    this.#site.start();
  }

  /** Some runs have no crashes, because frequent crashes end most stalls early. */
  beginFaults(): void {
    if (this.#mix.prng.chance(0.6)) this.#site.beginFaults();
  }

  heal(): void {
    this.#site.heal();
  }

  stall(log: string, ms: number): void {
    const { prng, stage } = this.#mix;
    if (prng.chance(0.15)) {
      const node = prng.pick(this.#site.nodes);
      node.pause(false);
      stage.scheduler.after(ms * 1000, () => node.resume());
      return;
    }
    for (const node of this.#site.nodes) {
      const uid = node.node?.directory.find(log)?.here?.descriptor.uid;
      if (uid !== undefined) node.stallWrites(`${LOGS}/${uid}`, ms);
    }
    // After a restart, a stalled log cannot even open, so requests for it time out without any effect.
    if (!this.#isBackingUp && prng.chance(0.7)) prng.pick(this.#site.nodes).crash({ mode: 'process' });
  }

  async recover(): Promise<void> {
    const mix = this.#mix;
    const { nodes } = this.#site;
    // A restored directory can be backed up only after a server has started on it.
    await mix.retry(async () => {});
    const keptBeforeMs = mix.nowMs;
    const node = this.#isCluster ? await this.#lagReplicas() : nodes[0]!;
    if (node === null) return;
    this.#isBackingUp = true;
    const backup = await this.#backUp(node);
    this.#isBackingUp = false;
    if (backup === null) return;
    // Only a cluster's backup may be incomplete, because a replica can lag for longer than the backup waits.
    const [problem] = [...backup.faults, ...backup.warnings];
    if (this.#isCluster && problem !== undefined) return mix.note('incomplete backup', problem);
    await this.#restore(node, backup, keptBeforeMs);
  }

  async recoverAfter(handoff: Handoff): Promise<void> {
    await handoff.prepare();
    const keptBeforeMs = this.#mix.nowMs;
    const node = await lagBehindHandoff(this.#mix, this.#site, handoff);
    // The server's note would make the backup wait even without the checks of handoffs.
    const backup = await this.#backUp(node, false);
    demand(backup !== null, 'backup', () => `${node.name} restarted before the faults began`);
    await this.#restore(node, backup, keptBeforeMs);
  }

  async #restore(node: SimNode, backup: Backup, keptBeforeMs: number): Promise<void> {
    const mix = this.#mix;
    demandComplete(backup);
    const lostAfterMs = mix.nowMs;
    await becomeRestored(backup.disk, this.#isCluster, () => mix.prng.bytes(16).toString('hex'));
    await mix.sleepUpTo(1_000);
    for (const other of this.#site.nodes) {
      other.crash({ mode: 'process' });
      if (other === node) other.mount(backup.disk.media);
      else other.wipe();
    }
    mix.rollbacks.push({ keptBeforeMs, lostAfterMs, endMs: mix.nowMs });
    mix.note('restore', `of the backup of ${node.name} from ${keptBeforeMs} to ${lostAfterMs}`);
  }

  /** Checks that a healthy cluster can be backed up, whatever was deleted or restored before. */
  async finish(): Promise<void> {
    if (!this.#isCluster) return;
    let backup: Backup | null = null;
    while (backup === null) {
      while (this.#site.cluster.unfinished() !== '') await this.#mix.sleepUpTo(1_000);
      backup = await this.#backUp(this.#mix.prng.pick(this.#site.nodes));
    }
    demandComplete(backup);
  }

  get #isCluster(): boolean {
    return this.#site.nodes.length > 1;
  }

  /** Finds a node that is in sync, and lets some of its replicas fall behind. Resolves with null if it finds none. */
  async #lagReplicas(): Promise<SimNode | null> {
    const node = this.#mix.prng.pick(this.#site.nodes);
    if (!(await waitUntilInSync(this.#mix, this.#site, node))) return null;
    await lagReplicas(this.#mix, this.#site, node);
    return node;
  }

  /** Resolves with null if the node restarted meanwhile, since a power cut would also end the backup. */
  async #backUp(node: SimNode, hasSyncNote = true): Promise<Backup | null> {
    const { prng, stage } = this.#mix;
    const { process } = node;
    const latencyUs = prng.pick(this.#isCluster ? [1_000, 5_000, 20_000] : [20_000, 100_000, 200_000]);
    // The slowest disk is a fault, and must end with the others: a backup from it can take three minutes.
    const delayUs = (): number => prng.next(this.#mix.isFaulty ? latencyUs : Math.min(latencyUs, 20_000));
    const source = new SimDisk({ schedule: (end) => stage.scheduler.after(delayUs(), end) });
    source.media = node.disk.media;
    if (!hasSyncNote) hideSyncNote(source);
    const target = new SimDisk();
    await target.makeDirectory(LOGS);
    const sleep = (ms: number) => stage.sleep(ms);
    const ports = { source, target, yieldTurn: () => sleep(0), sleep, monotonicMs: () => stage.nowMs };
    const { faults, warnings, staleness, ofCluster } = await backUp(ports);
    if (staleness !== '') faults.push(staleness);
    // A node that was wiped and has not joined again has an empty directory.
    if (ofCluster !== this.#isCluster) return null;
    const unexpected = warnings.filter((line) => hasSyncNote || line !== NO_SYNC_NOTE);
    return process?.alive === true ? { disk: target, faults, warnings: unexpected } : null;
  }
}

function demandComplete({ faults, warnings }: Backup): void {
  const problems = [...faults, ...warnings];
  demand(problems.length === 0, 'backup', () => `the backup is incomplete: ${problems.join('; ')}`);
}

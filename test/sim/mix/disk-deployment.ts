// A single node or a cluster on local disks. A single node is also backed up under load and then restored.
import { copyLogs } from '../../../src/node/backup/copy-logs.ts';
import { LOGS } from '../../../src/node/files.ts';
import { becomeRestored } from '../../../src/node/recover.ts';
import { SimDisk } from '../../support/sim-disk.ts';
import { demand } from '../core/failure.ts';
import { Installation } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { FaultKind } from '../options.ts';
import type { Deployment, Mix } from './mix.ts';

/** These faults may drop or expire a result, so the checkers could no longer require one. */
const WITHOUT: FaultKind[] = ['clockJump', 'diskErrors', 'diskFull'];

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
    const [node, ...others] = this.#site.nodes;
    // In a cluster, a backup is not consistent across logs, because a node's replicas lag independently.
    if (others.length > 0) return;
    // A restored directory can be backed up only after a server has started on it.
    await mix.retry(async () => {});
    const keptBeforeMs = mix.nowMs;
    this.#isBackingUp = true;
    const backup = await this.#backUp(node!);
    this.#isBackingUp = false;
    if (backup === null) return;
    const lostAfterMs = mix.nowMs;
    await becomeRestored(backup, false, () => mix.prng.bytes(16).toString('hex'));
    await mix.sleepUpTo(1_000);
    node!.crash({ mode: 'process' });
    node!.mount(backup.media);
    mix.rollbacks.push({ keptBeforeMs, lostAfterMs, endMs: mix.nowMs });
    mix.note('restore', `of the backup from ${keptBeforeMs} to ${lostAfterMs}`);
  }

  /** Resolves with null if the node restarted meanwhile, since a power cut would also end the backup. */
  async #backUp(node: SimNode): Promise<SimDisk | null> {
    const { prng, stage } = this.#mix;
    const { process } = node;
    const latencyUs = prng.pick([20_000, 100_000, 200_000]);
    const source = new SimDisk({ schedule: (end) => stage.scheduler.after(prng.next(latencyUs), end) });
    source.media = node.disk.media;
    const target = new SimDisk();
    await target.makeDirectory(LOGS);
    const sleep = (ms: number) => stage.sleep(ms);
    const { faults } = await copyLogs({ source, target, yieldTurn: () => sleep(0), sleep });
    if (process?.alive !== true) return null;
    demand(faults.length === 0, 'backup', () => `the backup is incomplete: ${faults.join('; ')}`);
    return target;
  }
}

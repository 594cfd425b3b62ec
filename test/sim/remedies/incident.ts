// The damage of one run: for each workload, what was destroyed in one of its logs, and what the operator was told.
import { Prng } from '../../support/prng.ts';
import type { SimDisk } from '../../support/sim-disk.ts';
import { demand } from '../core/failure.ts';
import { preview } from './commands.ts';
import { type Damage, describeFaults, type FaultChooser, hideEnd, inflict } from './faults.ts';
import { Loss } from './loss.ts';
import type { RemedySite } from './site.ts';
import { storedLogs } from './stored-log.ts';
import type { Workload } from './workload.ts';

export interface Casualty {
  readonly damages: readonly Damage[];
  readonly announcements: string[];
  loss: Loss;
}

export class Incident {
  readonly site: RemedySite;
  readonly workloads: readonly Workload[];
  readonly casualties = new Map<Workload, Casualty>();
  /** A workload ends if the remedy has deleted its main log. */
  readonly deletedLogs = new Set<string>();

  constructor(site: RemedySite) {
    this.site = site;
    this.workloads = site.workloads;
  }

  /** Damages one log of most workloads on each disk. The other workloads must survive the remedy unchanged. */
  damage(disks: readonly SimDisk[], choosers: readonly FaultChooser[]): void {
    const { prng, counters } = this.site;
    const logs = disks.map(storedLogs);
    for (const workload of this.workloads.filter(() => prng.chance(0.9))) {
      const names = logs[0]!.map(({ name }) => name).filter((name) => name.includes(workload.log));
      const target = prng.pick([workload.log, ...names]);
      const pattern = prng.pick(['same', 'different', 'unknown ends']);
      const seed = prng.next32();
      const damages = disks.map((disk, i) => {
        const log = logs[i]!.find(({ name }) => name === target)!;
        const kinds = pattern === 'unknown ends' && i > 0 ? [hideEnd] : choosers;
        return inflict(disk, log, kinds, pattern === 'same' ? new Prng(seed) : prng);
      });
      for (const damage of damages) this.site.say(describeFaults(damage));
      for (const fault of damages[0]!.faults) counters.ended(`${fault.kind} ${fault.target}`, 0);
      const loss = new Loss(damages);
      for (const { index, offset, records, control } of loss.destroyed) {
        const content = control === null ? `${records.length} records at ${offset}` : JSON.stringify(control);
        this.site.say(`${target} loses entry ${index}: ${content}`);
      }
      this.casualties.set(workload, { damages, announcements: [], loss });
    }
  }

  /** Damages one disk, and notes what `verify` announces before any remedy. */
  async damageAndPreview(disk: SimDisk, choosers: readonly FaultChooser[]): Promise<void> {
    this.damage([disk], choosers);
    const lines = await preview(disk);
    for (const { loss } of this.casualties.values())
      this.announce(loss.log.name, lines.get(loss.log.folder) ?? []);
  }

  /** A remedy may delete a log only if none of its entries is intact. */
  noteDeletion(log: string): void {
    const loss = [...this.casualties.values()].find((one) => one.loss.log.name === log)?.loss;
    const isTotal = loss !== undefined && loss.destroyed.length === loss.log.entries.length;
    demand(isTotal, 'needless loss', () => `${log} was deleted, although it had intact entries`);
    this.deletedLogs.add(log);
  }

  announce(log: string, lines: readonly string[]): void {
    for (const line of lines) this.site.say(`announced for ${log}: ${line}`);
    [...this.casualties.values()].find(({ loss }) => loss.log.name === log)?.announcements.push(...lines);
  }
}

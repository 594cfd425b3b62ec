// Slowly reads stored records again, one log after the other, so that damage is found before a reader needs them. It
// reads only logs that are open anyway, one step at a time.
import { DiskError } from '../../index/disk.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { describeDamage } from '../../segment/damage.ts';
import { ProtocolError } from '../../wire/errors.ts';
import type { NodeContext } from '../context.ts';
import type { LogSlot } from '../logs/opener.ts';
import type { Replicas } from '../logs/replicas.ts';

/** Bytes checked per step. At one step per second a terabyte takes a month. */
const STEP_BYTES = 512 * 1024;
/** One in this many steps checks the log.json of one log, which may be closed. */
const DESCRIPTOR_EVERY_STEPS = 15;

export class Scrub {
  readonly #context: NodeContext;
  readonly #replicas: Replicas;
  #steps = 0;
  readonly #stepBytes: number;
  #step: Promise<void> | null = null;
  /** Names of the logs that this round has still to visit. */
  #round: string[] = [];

  constructor(context: NodeContext, replicas: Replicas, stepBytes = STEP_BYTES) {
    this.#context = context;
    this.#replicas = replicas;
    this.#stepBytes = stepBytes;
  }

  /** Begins the next step unless one is under way. */
  tick(slots: readonly LogSlot[]): void {
    if (this.#step !== null || slots.length === 0) return;
    if (++this.#steps % DESCRIPTOR_EVERY_STEPS === 0) {
      return this.#begin(this.#checkDescriptor(slots[(this.#steps / DESCRIPTOR_EVERY_STEPS) % slots.length]!));
    }
    const open = new Map<string, LogReplica>();
    for (const { name, replica } of slots) if (replica !== null && replica.condition.reads === 0) open.set(name, replica);
    if (open.size === 0) return;
    if (this.#round.length === 0) this.#round = [...open.keys()];
    const name = this.#round[this.#round.length - 1]!;
    const replica = open.get(name);
    if (replica === undefined) {
      this.#round.pop();
      return;
    }
    this.#begin(this.#check(name, replica));
  }

  #begin(step: Promise<void>): void {
    this.#step = step.finally(() => {
      this.#step = null;
    });
  }

  async #checkDescriptor(slot: LogSlot): Promise<void> {
    try {
      await this.#replicas.repairDescriptor(slot);
    } catch (error) {
      if (error instanceof DiskError) this.#context.logEvent('warn', 'scrub failed', { log: slot.name, reason: error.message });
      else if (!(error instanceof ProtocolError)) throw error;
    }
  }

  async #check(name: string, replica: LogReplica): Promise<void> {
    replica.pin();
    try {
      const { found, wrapped } = await replica.log.scrub(this.#stepBytes);
      for (const damage of found) {
        this.#context.counters.damageFound++;
        this.#context.logEvent('error', 'damage found', { log: name, damage: describeDamage(damage) });
      }
      if (wrapped) this.#round.pop();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#context.logEvent('warn', 'scrub failed', { log: name, reason: error.message });
      this.#round.pop();
    } finally {
      replica.unpin();
    }
  }

  async close(): Promise<void> {
    await this.#step;
  }
}

// One scrub of one log: its folder, its log.json, its snapshots, and then its segments. It repairs what the node can
// rebuild from memory. A closed log is opened only if its files look damaged, so that its replica repairs and reports
// the damage.
import { DiskError, isShortage } from '../../index/disk.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { reportDamage } from '../../replica/catch-up/damage-reports.ts';
import { checkSnapshots, type SnapshotFindings } from '../../replica/snapshot-check.ts';
import { DamageError, describeDamage, messageOf } from '../../segment/damage.ts';
import {
  readIntactSegments,
  type ScrubCursor,
  type ScrubResult,
  scrubClosed,
  startCursor,
} from '../../segment/recovery/scrubber.ts';
import type { Segment } from '../../segment/segment.ts';
import { ProtocolError } from '../../wire/errors.ts';
import type { NodeContext } from '../context.ts';
import { LogFiles } from '../logs/files.ts';
import type { LogSlot } from '../logs/opener.ts';
import type { Replicas } from '../logs/replicas.ts';
import { RestoreError } from '../logs/restore.ts';

export class LogScrub {
  /** `failed`: an error of the disk has ended it early. */
  state: 'unfinished' | 'finished' | 'failed' = 'unfinished';
  /** Null until the segments are reached. */
  cursor: ScrubCursor | null;
  /** The size of the log's segments when they were reached. */
  sizeBytes = 0;
  readonly slot: LogSlot;
  readonly #context: NodeContext;
  readonly #replicas: Replicas;
  /** The segments of the closed log. Each closing replaces the slot's `figures`, which outdates them. */
  #closed: { readonly segments: Segment[]; readonly figures: LogSlot['figures'] } | null = null;
  #readBytes = 0;

  constructor(context: NodeContext, replicas: Replicas, slot: LogSlot, cursor: ScrubCursor | null = null) {
    this.#context = context;
    this.#replicas = replicas;
    this.slot = slot;
    this.cursor = cursor;
  }

  /** Checks about `budgetBytes`, and returns the bytes that it has read. */
  async takeTurn(budgetBytes: number): Promise<number> {
    const { slot } = this;
    this.#readBytes = 0;
    try {
      // Status already reports a log that cannot be opened.
      if (slot.ended !== null || slot.failure !== '') this.state = 'finished';
      else if (slot.changing === null) await this.#check(budgetBytes);
    } catch (error) {
      if (!(error instanceof DiskError || error instanceof ProtocolError)) throw error;
      // The next turn tries again, or finds that the replica has ended.
      if (error instanceof ProtocolError || isShortage(error) || slot.ended !== null) return this.#readBytes;
      this.#context.logEvent('warn', 'scrub failed', { log: slot.name, reason: messageOf(error) });
      this.state = 'failed';
    }
    return this.#readBytes;
  }

  async #check(budgetBytes: number): Promise<void> {
    const { slot } = this;
    if (this.cursor === null && (await this.#ensureFolder())) await this.#replicas.repairDescriptor(slot);
    if (slot.replica === null && !(await this.#checkClosed(budgetBytes))) {
      await this.#replicas.opener.open(slot);
      // A node at its limit of open logs must not hold up the pass.
      if (slot.replica === null && slot.ended === null && slot.failure === '') this.state = 'failed';
    }
    const { replica } = slot;
    if (replica !== null && this.state === 'unfinished') await this.#checkOpen(replica, budgetBytes);
  }

  /**
   * Creates the log's folder again if it was removed. The rest of the scrub then restores the files that are open, and
   * reports the others as missing. Returns false if the folder stays missing.
   */
  async #ensureFolder(): Promise<boolean> {
    const { disk, counters, logEvent } = this.#context;
    const { slot } = this;
    const isMissing = async (): Promise<boolean> =>
      !(await disk.exists(slot.replica?.log.directory ?? slot.directory));
    if (!(await isMissing())) return true;
    // A closed log of a single node has no copy that could fill the folder.
    if (slot.replica === null && slot.descriptor.voters === undefined) return false;
    await this.#replicas.opener.change(slot, async () => {
      // A new copy may have replaced the generation folder.
      if (!(await isMissing())) return;
      await new LogFiles(disk).recreate(slot.descriptor, slot.replica?.log.directory ?? null);
      counters.damageFound++;
      logEvent('error', 'damage found', {
        log: slot.name,
        damage: `the folder ${slot.directory} was removed`,
      });
    });
    return true;
  }

  /** Returns false if the files look damaged. */
  async #checkClosed(budgetBytes: number): Promise<boolean> {
    const { disk } = this.#context;
    const { directory, uid, figures } = this.slot;
    try {
      if (this.#closed === null || this.#closed.figures !== figures) {
        const folder = await new LogFiles(disk).generationFolder(directory);
        const segments = await readIntactSegments(disk, folder, Buffer.from(uid, 'hex'));
        if (segments === null) return false;
        this.#closed = { segments, figures };
      }
      const { segments } = this.#closed;
      if (this.cursor === null) {
        const { bytes, damaged } = await checkSnapshots(disk, segments[0]!.directory);
        this.#readBytes += bytes;
        if (damaged.length > 0) return false;
        this.sizeBytes = segments.reduce((sum, { end }) => sum + end.position, 0);
        this.cursor = startCursor(segments.at(-1)!.end.index);
      }
      return this.#note(await scrubClosed(disk, segments, this.cursor, budgetBytes));
    } catch (error) {
      const isFault = [DiskError, DamageError, RestoreError].some((kind) => error instanceof kind);
      if (!isFault || isShortage(error)) throw error;
      return false;
    }
  }

  async #checkOpen(replica: LogReplica, budgetBytes: number): Promise<void> {
    const { counters, logEvent } = this.#context;
    const { slot } = this;
    const { log } = replica;
    this.#closed = null;
    if (this.cursor === null) {
      const { bytes, damaged } = await this.#checkOpenSnapshots(log.directory).catch((error) => {
        // The folder is removed when the replica gets a new copy.
        if (slot.replica === replica) throw error;
        return { bytes: 0, damaged: [] };
      });
      this.#readBytes += bytes;
      if (slot.replica !== replica) return;
      counters.damageFound += damaged.length;
      for (const { damage } of damaged) logEvent('error', 'snapshot damaged', { log: slot.name, damage });
      if (damaged.length > 0) slot.upkeep!.replaceSnapshots(damaged.map(({ index }) => index));
      this.sizeBytes = log.sizeBytes;
      this.cursor = startCursor(log.durableIndex);
    }
    this.#note(await log.scrub(this.cursor, budgetBytes));
  }

  async #checkOpenSnapshots(directory: string): Promise<SnapshotFindings> {
    const missing = await this.slot.upkeep!.snapshots.findMissing();
    const { bytes, damaged } = await checkSnapshots(this.#context.disk, directory);
    return { bytes, damaged: [...missing, ...damaged] };
  }

  /** Reports the findings. Returns false if the log must be opened. */
  #note({ bytes, found, rewritten, restored, state }: ScrubResult): boolean {
    const { counters, logEvent } = this.#context;
    const log = this.slot.name;
    this.#readBytes += bytes;
    counters.damageFound += rewritten.length + restored.length;
    reportDamage(this.#context, log, found);
    for (const range of rewritten) {
      logEvent('warn', 'segment head rewritten', { log, damage: describeDamage(range) });
    }
    for (const range of restored) {
      logEvent('warn', 'segment file restored', { log, damage: describeDamage(range) });
    }
    if (state === 'finished') this.state = state;
    return state !== 'suspect';
  }
}

// The checks after the faults have ended: erased values leave every disk in time, a stopped node is reported as
// overdue, garbage is reclaimed, and a log without writers stops writing.
import { demand } from '../core/failure.ts';
import type { SimNode } from '../node/sim-node.ts';
import { type Context, replicaOn } from './context.ts';
import type { PassFaults } from './faults.ts';
import { describe, type Stored } from './model.ts';
import type { Operator } from './operator.ts';
import { VALUE_PATTERN, Writer } from './writers.ts';

/** The time for "one pass". It includes the 5 s between two checks of retention, and the deletion of files. */
const PASS_MS = 12_000;
/** The server allows a minute for a pass before it reports an erasure as overdue. */
const OVERDUE_MS = 70_000;
/** A node counts no time as passed while it doubts its clock, which it does for ten minutes. */
const CLOCK_DOUBT_MS = 11 * 60_000;
/** The size of a record without its key and value. */
const RECORD_OVERHEAD = 30;

export class Aftermath {
  readonly #context: Context;
  readonly #operator: Operator;
  readonly #faults: PassFaults;
  readonly #writer: Writer;
  readonly #retainMs: number;
  /** The time within which a tombstone must erase its key's values. */
  readonly #erasureMs: number;

  constructor(context: Context, operator: Operator, faults: PassFaults) {
    this.#context = context;
    this.#operator = operator;
    this.#faults = faults;
    this.#writer = new Writer(context, 'last-writer');
    this.#retainMs = context.plan.retentionTimesMs[0]!;
    this.#erasureMs = 2 * this.#retainMs + PASS_MS;
  }

  async check(): Promise<void> {
    const { stage, plan } = this.#context;
    await stage.finish(this.#operator.setRetention(this.#retainMs), () => 'the retention was not set');
    await stage.finish(this.#awaitReplicas(), () => 'the replicas did not catch up');
    if (plan.tombstoneChance > 0) await this.#checkErasure();
    else await this.#checkSpace();
    await this.#checkQuiet();
    await this.#checkStatistics();
  }

  async #awaitReplicas(): Promise<void> {
    const { stage, site, plan } = this.#context;
    const isDown = (node: SimNode): boolean => !node.listening;
    do await stage.sleep(1_000);
    while (site.nodes.some(isDown) || (plan.nodeCount > 1 && site.cluster.unfinished() !== ''));
  }

  async #checkErasure(): Promise<void> {
    const { stage, site, plan } = this.#context;
    const writer = this.#writer;
    const write = (work: Promise<void>) => stage.finish(work, () => 'the log did not accept a record');
    await write(writer.sendIdempotently([writer.value('erased'), writer.value('neighbor')]));
    const hosts = site.nodes.filter((node) => replicaOn(node) !== null);
    const stopped = hosts.length > 1 && plan.lastFault === 'stopped node' ? stage.prng.pick(hosts) : null;
    if (stopped !== null) {
      stopped.held = true;
      stopped.crash({ mode: 'process' });
    }
    await write(writer.sendIdempotently([writer.tombstone('erased'), writer.tombstone(plan.keys.at(-1)!)]));
    const erasedMs = stage.nowMs;
    // These records stay live, and share a segment with the erased value.
    for (let number = 0; number < 8; number++) {
      await stage.pass(this.#retainMs / 16_000);
      await write(writer.sendIdempotently([writer.value(`neighbor-${number}`)]));
    }
    this.#faults.lostTrimChance = plan.lastFault === 'lost trims' ? 1 : 0;
    await this.#awaitErasure(erasedMs + this.#erasureMs);
    this.#faults.lostTrimChance = 0;
    if (stopped !== null) await this.#checkStoppedNode(stopped, erasedMs);
  }

  async #checkStoppedNode(node: SimNode, erasedMs: number): Promise<void> {
    const context = this.#context;
    const { stage, plan } = context;
    // The deadline follows append times, which a wrong clock may have left in the future.
    if (!plan.hasClockFaults) {
      await stage.pass((erasedMs + 2 * this.#retainMs + OVERDUE_MS - stage.nowMs) / 1_000);
      await this.#requireOverdue([node.name]);
      context.note('overdue node');
    }
    node.held = false;
    node.start();
    await stage.finish(this.#awaitReplicas(), () => `${node.name} did not catch up`);
    await this.#awaitErasure(stage.nowMs + PASS_MS);
  }

  /** A leader that dies with a trim delays the erasure. */
  async #awaitErasure(deadlineMs: number): Promise<void> {
    const { stage, plan } = this.#context;
    const doubtMs = plan.hasClockFaults ? CLOCK_DOUBT_MS : 0;
    for (let found = this.#findErased(); found !== null; found = this.#findErased()) {
      const lateMs = stage.nowMs - Math.max(deadlineMs, this.#faults.trimLostMs + this.#erasureMs);
      demand(lateMs < doubtMs, 'erasure', () => `${found} after the deadline`);
      await stage.pass(lateMs < 0 ? 2 : 10);
    }
  }

  /** Searches every file of every running node. Erasure does not reach the trash. */
  #findErased(): string | null {
    const { site, model } = this.#context;
    const erased = new Set(model.erasedWrites().map(({ id }) => id));
    for (const { name, disk, held } of site.nodes) {
      for (const [path] of held ? [] : disk.media.files()) {
        if (path.startsWith('trash/')) continue;
        for (const [value, id] of disk.contents(path).toString('latin1').matchAll(VALUE_PATTERN)) {
          if (erased.has(Number(id))) return `${name} has the erased ${value} in ${path}`;
        }
      }
    }
    return null;
  }

  /** Once everything has expired, less than half of the log may be garbage. */
  async #checkSpace(): Promise<void> {
    const { stage, plan } = this.#context;
    const writer = this.#writer;
    await stage.finish(writer.sendIdempotently([writer.value('last')]), () => 'the log stayed full');
    const isReclaimed = (): boolean => {
      const { model } = this.#context;
      return sizeOf(model.records.slice(model.logStart)) <= 2.2 * sizeOf(model.tableAt());
    };
    await stage.pass(this.#erasureMs / 1_000);
    for (let ms = 0; plan.hasClockFaults && ms < CLOCK_DOUBT_MS && !isReclaimed(); ms += 10_000) {
      await stage.pass(10);
    }
    demand(isReclaimed(), 'space', () => 'more than half of the expired records are garbage');
  }

  /** The last copies must expire without causing others. Their expiry may still be noted in the log. */
  async #checkQuiet(): Promise<void> {
    const context = this.#context;
    const { stage, observer } = context;
    const quietMs = this.#retainMs + PASS_MS;
    const untilMs = stage.nowMs + 3 * this.#erasureMs + (context.plan.hasClockFaults ? CLOCK_DOUBT_MS : 0);
    for (let count = -1, sinceMs = 0; count < 0 || stage.nowMs < sinceMs + quietMs; await stage.pass(1)) {
      if (observer.proposalCount === count) continue;
      [count, sinceMs] = [observer.proposalCount, stage.nowMs];
      demand(
        sinceMs < untilMs,
        'quiet log',
        () => `it still writes after ${describe(context.model.records.at(-1))}`,
      );
    }
  }

  async #checkStatistics(): Promise<void> {
    const { plan, model } = this.#context;
    const { liveKeys, keylessExpired, keylessRetained, failure } = await this.#requireOverdue([]);
    demand(failure === '', 'status', () => `compaction has stopped: ${failure}`);
    const keyless = model.records.slice(0, model.logStart).filter(({ write }) => write.key === null).length;
    demand(keylessExpired === keyless, 'status', () => `keylessExpired is ${keylessExpired}, not ${keyless}`);
    const retained = model.records.slice(model.logStart).filter(({ write }) => write.key === null).length;
    demand(
      keylessRetained === retained,
      'status',
      () => `keylessRetained is ${keylessRetained}, not ${retained}`,
    );
    const keys = model.tableAt().length;
    // The next count is due by append times, too.
    demand(liveKeys === keys || plan.hasClockFaults, 'status', () => `liveKeys is ${liveKeys}, not ${keys}`);
  }

  async #requireOverdue(expected: readonly string[]) {
    const status = await this.#context.stage.finish(this.#operator.describe(), () => 'there was no status');
    const { overdueNodes } = status;
    demand(
      `${overdueNodes}` === `${expected}`,
      'overdue',
      () => `[${overdueNodes}] instead of [${expected}]`,
    );
    return status;
  }
}

function sizeOf(records: readonly Stored[]): number {
  const sizes = records.map(({ write }) => (write.key?.length ?? 0) + (write.value?.length ?? 0));
  return sizes.reduce((sum, size) => sum + RECORD_OVERHEAD + size, 0);
}

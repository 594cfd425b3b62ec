// The mirrors in a node's settings. Any node creates a missing log, and each log's leader runs its task.
// docs/internals/mirrors.md describes the design.
import type { LeaderService } from '../../node/leader-work.ts';
import type { LogSlot } from '../../node/logs/opener.ts';
import { partitionOfLog } from '../../node/topics.ts';
import type { MirrorReadiness } from '../../replica/context.ts';
import { MIRROR, roleOf } from '../../replica/modules/mirror.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import { SyncGate } from '../../segment/gates.ts';
import { SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import type { NodeService } from '../../serve/service.ts';
import { MirrorRole } from '../../wire/operations/mirrors.ts';
import { storedAges } from './ages.ts';
import { PageMemory } from './page-memory.ts';
import { RetryLoop } from './retry-loop.ts';
import { createLog } from './setup.ts';
import { SourceLog } from './source.ts';
import { troubleOf } from './status.ts';
import { type Mirror, type MirrorSettings, MirrorTask } from './task.ts';

const CHECK_EVERY_MS = 1_000;
const TURNS_MAX = 4;
/** The buffers of one mirror's connection. They make caches smaller, but leave half of the memory to other work. */
const CONNECTION_BYTES = 64 * 1024;

export class Mirrors implements LeaderService {
  /** The loops that create missing logs, by name. */
  readonly creators = new Map<string, { readonly loop: RetryLoop; readonly source: string }>();
  readonly tasks = new WeakMap<LogReplica, MirrorTask>();
  readonly #mirrors = new Map<string, Mirror>();
  readonly #promoted = new WeakSet<LogSlot>();
  readonly #service: NodeService;

  /** Must be called before the node accepts clients. */
  constructor(
    service: NodeService,
    { compaction, schedules }: Pick<Mirror, 'compaction' | 'schedules'>,
    configured: readonly MirrorSettings[],
  ) {
    const logs = service.open(SERVER_IDENTITY);
    const { deadlines, context } = service.parts;
    const pages = new PageMemory({ budget: context.memoryBudget, deadlines, nowMs: () => service.clockMs });
    context.memoryBudget.addHolder('mirrors', pages);
    context.memoryBudget.addHolder('mirrors', {
      bytes: Math.min(configured.length * CONNECTION_BYTES, context.memoryBudget.plan.bufferBytes / 2),
    });
    this.#service = service;
    for (const settings of configured)
      this.#mirrors.set(settings.log, {
        ...settings,
        service,
        logs,
        compaction,
        schedules,
        pages,
        server: settings.url.slice(0, settings.url.lastIndexOf('/')),
        turns: new SyncGate(TURNS_MAX),
      });
    service.parts.context.isNamedByMirror = (log) => this.mirrorOf(log) !== undefined;
    service.parts.context.awaitMirror = (replica, sinceMs) => this.#await(replica, sinceMs);
    service.parts.context.describeMirror = (replica) => {
      const source = this.sourceOf(replica.descriptor);
      return source === '' ? null : { source, trouble: troubleOf(replica, this.tasks.get(replica)) };
    };
  }

  /** Call it once the node knows its cluster. */
  begin(): void {
    this.#service.parts.leaderWork.add(this);
    for (const mirror of this.#mirrors.values()) {
      const loop = new RetryLoop(this.#service, mirror.log);
      this.creators.set(mirror.log, { loop, source: mirror.url });
      void loop.run(() => this.#createIfMissing(mirror, loop));
    }
  }

  stop(): void {
    for (const { loop } of this.creators.values()) loop.stop();
    for (const { here } of this.#service.parts.directory.list(''))
      if (here?.replica) this.tasks.get(here.replica)?.stop();
    for (const { upstream } of this.#mirrors.values()) upstream.close();
  }

  /** Returns the URL of the log's source, or '' if the settings do not name the log. */
  sourceOf(log: Pick<LogDescriptor, 'name' | 'settings'>): string {
    const mirror = this.mirrorOf(log);
    return mirror === undefined ? '' : mirror.url + log.name.slice(mirror.log.length);
  }

  start(replica: LogReplica, slot: LogSlot): MirrorTask | null {
    if (!this.needsOpen(slot)) return null;
    const task = new MirrorTask(this.mirrorOf(slot.descriptor)!, replica);
    this.tasks.set(replica, task);
    return task;
  }

  watch(replica: LogReplica, slot: LogSlot): void {
    if (roleOf(replica.state.modules) === MirrorRole.PROMOTED) this.#promoted.add(slot);
    if (replica.state.modules.has(MIRROR)) storedAges(replica);
  }

  needsOpen(slot: LogSlot): boolean {
    return this.mirrorOf(slot.descriptor) !== undefined && !this.#promoted.has(slot);
  }

  mirrorOf(log: Pick<LogDescriptor, 'name' | 'settings'>): Mirror | undefined {
    return this.#mirrors.get(log.name) ?? this.#mirrors.get(partitionOfLog(log)?.topic ?? '');
  }

  async #await(replica: LogReplica, sinceMs: number): Promise<MirrorReadiness | null> {
    if (this.mirrorOf(replica.descriptor) === undefined) return null;
    const task = this.tasks.get(replica);
    if (task === undefined || task.loop.isStopped) return { lacks: 'it is starting', isHeld: false };
    const progress = await task.standby.confirmations.since(sinceMs);
    const { failure } = task.loop;
    return progress.lacks === '' || failure === null
      ? progress
      : { lacks: failure.lastError, isHeld: failure.state === 'held' };
  }

  async #createIfMissing(mirror: Mirror, loop: RetryLoop): Promise<void> {
    const { directory, leaderWork } = this.#service.parts;
    if (directory.find(mirror.log) === null) await directory.refresh();
    if (directory.find(mirror.log) === null) {
      await mirror.upstream.session((send) =>
        createLog(mirror, new SourceLog(send, mirror.sourceLog, mirror)),
      );
      leaderWork.sweepSoon();
    }
    loop.succeeded();
    await loop.sleep(CHECK_EVERY_MS);
  }
}

// Keeps a soft position at a drop-read source, so that the source waits for a mirror that has no `position` there.
//
// Invariant: the soft position is never beyond the records that the mirror has committed.
import { MIRROR_ID } from '../../replica/modules/mirror.ts';
import { currentOf } from '../../replica/modules/whole-state.ts';
import { lacksVersion } from '../../serve/version.ts';
import { NONE } from '../../wire/limits.ts';
import { MirrorRole } from '../../wire/operations/mirrors.ts';
import { SoftAction } from '../../wire/operations/soft-positions.ts';
import type { Copy } from './copy.ts';
import type { SourceLog } from './source.ts';
import type { Mirror } from './task.ts';

/** How often an idle mirror shows that it is present. */
const RENEW_EVERY_MS = 600_000;
/** How soon it asks a source again that had no soft position for it, as before `upgrade finalize`. */
const RETRY_MS = 5_000;
/** The number of hex digits in a mirror's id. */
const ID_LENGTH = 16;

/** The soft position of one mirrored log, for one connection. */
export class SourceHold {
  readonly #mirror: Mirror;
  readonly #copy: Copy;
  readonly #source: SourceLog;
  /** The offset that the source has, or NONE if it has no soft position for this mirror. */
  #reported = NONE;
  #renewAtMs = 0;
  #marked = { next: NONE, untilMs: 0 };

  constructor(mirror: Mirror, copy: Copy, source: SourceLog) {
    this.#mirror = mirror;
    this.#copy = copy;
    this.#source = source;
  }

  /** Stores the id in the log, because a restore changes the log's uid. @throws ProtocolError */
  storeId(): void {
    const { replica, hasRoomForEntry, progress } = this.#copy;
    const mayStore = hasRoomForEntry && !lacksVersion(this.#mirror.service, MIRROR_ID.activeVersion);
    if (mayStore && progress.role === MirrorRole.MIRROR && !replica.overlay.modules.has(MIRROR_ID))
      replica.modules.stage(MIRROR_ID, { id: this.#id });
  }

  /** Whether the source still keeps records before `next` for this mirror. */
  isBehind(next: number): boolean {
    return this.#reported !== NONE && this.#reported !== next;
  }

  /** The mirror must have committed the records before `next`. */
  async advance(next: number): Promise<void> {
    const { clockMs } = this.#mirror.service;
    const isRenewalDue = this.#copy.sourceSettings?.dropRead === 1 && clockMs >= this.#renewAtMs;
    if (!isRenewalDue && !this.isBehind(next)) return;
    const exists = await this.#source.changeSoftPosition(this.#name, SoftAction.MOVE, next);
    this.#reported = exists ? next : NONE;
    this.#renewAtMs = clockMs + (exists ? RENEW_EVERY_MS : RETRY_MS);
  }

  /** Tells the source that the position belongs to a mirror. It forgets that with the position, so this is repeated. */
  async mark(position: string, next: number): Promise<void> {
    const { clockMs } = this.#mirror.service;
    if (next === this.#marked.next || clockMs < this.#marked.untilMs) return;
    await this.#source.changeSoftPosition(position, SoftAction.MARK, 0);
    this.#marked = { next, untilMs: clockMs + RENEW_EVERY_MS };
  }

  /** Deletes the soft position of a mirror that has been given a `position` since. */
  async release(): Promise<void> {
    if (!this.#copy.sourceSettings?.dropRead || this.#renewAtMs === Infinity) return;
    await this.#source.changeSoftPosition(this.#name, SoftAction.DELETE, 0);
    this.#renewAtMs = Infinity;
  }

  get #name(): string {
    return `mirror-${this.#id}`;
  }

  /** The partitions of a topic share an id, because the source copies a soft position to each added partition. */
  get #id(): string {
    const { overlay, descriptor, name } = this.#copy.replica;
    const initial = (name === this.#mirror.log ? null : descriptor.settings.series) ?? descriptor.uid;
    return currentOf(overlay.modules, MIRROR_ID)?.id ?? initial.slice(0, ID_LENGTH);
  }
}

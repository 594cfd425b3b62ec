// Logs that end by themselves: over HTTP a log can be made with a time to live without use, or a time to end at. They
// are deleted as if a client had asked for it, so the trash keeps them for a while.
//
// Invariant: a log never ends too early. Where a time is uncertain, because of a restart or a wrong clock, it counts
// from later on. Only the replica that can commit the end decides.
import { DiskError } from '../../index/disk.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { SENDERS } from '../../replica/modules/forwards/senders.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { propertiesOf } from '../../replica/streams.ts';
import { NONE } from '../../wire/limits.ts';
import { ProtocolError } from '../../wire/errors.ts';
import type { ExpiryRule } from '../time/ages.ts';
import type { NodeContext } from '../context.ts';
import type { Directory } from '../directory.ts';
import type { LeaderService } from '../leader-work.ts';
import type { LogSlot } from './opener.ts';

/** How long it may take until a leader hears of a use at a follower. */
const HEARSAY_MS = 2_000;

export class Expiry implements LeaderService {
  readonly #context: NodeContext;
  readonly #directory: Directory;
  /** `activity` of open replicas at the last tick. */
  readonly #seen = new WeakMap<LogReplica, number>();
  readonly #ending = new Set<string>();

  constructor(context: NodeContext, directory: Directory) {
    this.#context = context;
    this.#directory = directory;
  }

  /** All is decided in `watch`, since followers must tell the leader of a use. */
  start(): null {
    return null;
  }

  watch(replica: LogReplica, slot: LogSlot): void {
    const properties = propertiesOf(replica);
    if (properties === null || (properties.ttlSeconds === NONE && properties.expiresAtMs === NONE)) return;
    const { ages, clock } = this.#context;
    const { isAlone, term } = replica.group.core;
    // A new leader does not know when the log was used at the old one, so a new term counts as a use.
    const activity = replica.activity + (isAlone ? 0 : term);
    const isUsed = activity !== (this.#seen.get(replica) ?? 0) || replica.readers.count > 0;
    this.#seen.set(replica, activity);
    if (isUsed) this.#directory.cluster?.tellUse(replica);
    if (isUsed || ages.usedAt(slot.uid) === undefined) ages.noteUse(slot.uid, clock.passedMsMax());
    // A staged group counts too, because the node may stop before the next sweep.
    const { modules } = replica.condition.writes === 0 ? replica.overlay : replica.state;
    ages.noteExpiry(slot.uid, modules.has(GROUPS) || modules.has(SENDERS) ? null : properties);
    if (replica.condition.writes === 0 && this.#isOver(slot, properties, isAlone ? 0 : HEARSAY_MS)) void this.#end(slot);
  }

  /** A closed log is opened when it seems to have expired, or if `Ages` does not have its rule. */
  needsOpen(slot: LogSlot): boolean {
    const { uid, figures, properties } = slot;
    const { ages } = this.#context;
    if (figures === null && ages.mayHaveWork(uid)) return true;
    const rule = figures === null ? ages.expiryOf(uid) : properties;
    return rule !== null && this.#isOver(slot, rule);
  }

  #isOver({ uid, descriptor }: LogSlot, { ttlSeconds, expiresAtMs }: ExpiryRule, graceMs = 0): boolean {
    const { ages, clock } = this.#context;
    if (expiresAtMs !== NONE) return clock.nowMs() - clock.steppedSinceMs(descriptor.createdMs) >= expiresAtMs;
    const usedMs = ages.usedAt(uid);
    return ttlSeconds !== NONE && usedMs !== undefined && clock.passedMs() - usedMs >= ttlSeconds * 1000 + graceMs;
  }

  async #end({ name, uid }: LogSlot): Promise<void> {
    const place = this.#directory.find(name);
    if (place === null || place.log.uid !== uid || this.#ending.has(uid)) return;
    this.#ending.add(uid);
    this.#context.logEvent('info', 'log expired', { log: name, uid });
    try {
      await this.#directory.delete(place);
    } catch (error) {
      // The next tick tries again.
      if (!(error instanceof ProtocolError) && !(error instanceof DiskError)) throw error;
      this.#context.logEvent('warn', 'expired log not deleted', { log: name, reason: error.message });
    } finally {
      this.#ending.delete(uid);
    }
  }
}

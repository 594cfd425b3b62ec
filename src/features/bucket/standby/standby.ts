// A standby polls the bucket until it may try to take over: when the owner has released the prefix, or has left a
// probe unanswered. Time is counted in successful polls, so neither an outage nor a pause of this process counts
// as silence of the owner.
import { Alarm } from '../alarm.ts';
import { BadObjectError, unlessStoreError } from '../errors.ts';
import {
  BASES,
  baseKey,
  decodeObject,
  FENCE_SIZE,
  HANDOVERS,
  numberOf,
  type ObjectHead,
  ObjectKind,
  OwnerFlag,
  PACKS,
  packKey,
  probeKey,
  releaseKey,
} from '../format/objects.ts';
import type { BucketPorts } from '../ports.ts';
import { RETRY_FOREVER, Requests, type Traffic } from '../requests.ts';
import { STANDBY_FILE } from './marker.ts';
import { SIGNAL_BYTES } from './signals.ts';
import { TimedSignal } from './timed-signal.ts';

/** At 2 s per poll: a probe follows 20 s without a pack, and a takeover follows 30 s without an answer. */
const POLLS_BEFORE_PROBE = 10;
const POLLS_FOR_ANSWER = 15;
/**
 * After handing the bucket over, a node gives the new owner this many polls (five minutes) to download it.
 */
const POLLS_AFTER_HANDOVER = 150;
/** After a standby has rejected a client, it reports that it has clients for this many polls (a minute). */
const POLLS_PER_CLIENT = 30;

const FORCE = `if that node no longer runs, delete ${STANDBY_FILE} in the data directory to force a takeover`;

interface StandbyParts {
  readonly ports: BucketPorts;
  readonly traffic: Traffic;
  readonly pollMs: number;
  /** The last pack that this directory wrote. */
  readonly ownPack: number;
  /** Resolves with true if an operator has asked for a takeover. */
  readonly isForced: () => Promise<boolean>;
}

export class Standby {
  /** Why this node does not replace an owner that is silent, or null. */
  blockedReason: string | null = null;
  /** The newest pack that is known. */
  pack = 0;
  readonly #parts: StandbyParts;
  readonly #requests: Requests;
  readonly #alarm: Alarm;
  readonly #handoverSignal: TimedSignal;
  /** The writer id of the owner, or null if it must be read from the newest pack. */
  #owner: string | null = null;
  #quietPolls = 0;
  #pollsSinceClient = Infinity;
  #hasProbed = false;

  constructor(parts: StandbyParts) {
    this.#parts = parts;
    this.#requests = new Requests(parts.traffic, RETRY_FOREVER);
    this.#alarm = new Alarm(parts.ports);
    this.#handoverSignal = new TimedSignal(parts.traffic, HANDOVERS, parts.pollMs);
  }

  clientRejected(): void {
    this.#pollsSinceClient = 0;
  }

  /**
   * Resolves with the pack that this node's fence must directly follow, or with null if the takeover was forced.
   * Rejects with EndedError or DiskError.
   */
  async wait(): Promise<number | null> {
    await this.#advance(await this.#newest(BASES, baseKey(this.pack)));
    for (;;) {
      if (await this.#parts.isForced()) {
        this.blockedReason = null;
        return null;
      }
      const startedMs = this.#parts.ports.clock.monotonicMs();
      const reason = await this.#poll();
      if (reason !== null) {
        this.#parts.ports.logEvent('info', 'standby takes over', { reason, afterPack: this.pack });
        return this.pack;
      }
      await this.pause(this.#parts.ports.clock.monotonicMs() - startedMs);
    }
  }

  /** Waits for the rest of a poll interval. Rejects with EndedError. */
  async pause(elapsedMs = 0): Promise<void> {
    this.#parts.traffic.throwIfEnded();
    await this.#alarm.sleep(Math.max(0, this.#parts.pollMs - elapsedMs));
    this.#parts.traffic.throwIfEnded();
  }

  /** Deletes this node's probe. If that fails, the owner's next sweep deletes it. */
  async deleteProbe(): Promise<void> {
    if (!this.#hasProbed) return;
    this.#hasProbed = false;
    await new Requests(this.#parts.traffic, () => false).delete(probeKey(this.pack)).catch(unlessStoreError);
  }

  end(): void {
    this.#alarm.ring();
  }

  get #hasClients(): boolean {
    return this.#pollsSinceClient <= POLLS_PER_CLIENT;
  }

  /** Resolves with the reason to take over now, or with null. */
  async #poll(): Promise<string | null> {
    const hasAdvanced = await this.#advance(await this.#newest(PACKS, packKey(this.pack)));
    if (!hasAdvanced) this.#quietPolls++;
    this.#pollsSinceClient++;
    if (this.pack <= this.#parts.ownPack) {
      const polls = this.#hasClients ? POLLS_FOR_ANSWER : POLLS_AFTER_HANDOVER;
      return this.#quietPolls >= polls ? 'no other node has taken the prefix' : null;
    }
    if (await this.#requests.exists(releaseKey(this.pack))) return 'the owner has released the prefix';
    await this.#requestHandover();
    if (this.#quietPolls === POLLS_BEFORE_PROBE) await this.#probe();
    if (this.#quietPolls < POLLS_BEFORE_PROBE + POLLS_FOR_ANSWER || this.blockedReason !== null) return null;
    if (await this.#advance(await this.#newest(BASES, baseKey(this.pack)))) return null;
    this.blockedReason = await this.#whyNotDepose();
    if (this.blockedReason === null) return 'the owner does not answer';
    this.#parts.ports.logEvent('error', 'standby cannot take over', {
      reason: this.blockedReason,
      effect: 'this node stays a standby, and possibly no node accepts requests',
      remedy: FORCE,
    });
    return null;
  }

  /** Keeps asking the owner for the prefix while this node rejects clients. */
  async #requestHandover(): Promise<void> {
    if (!this.#hasClients) return this.#handoverSignal.withdraw();
    this.#owner ??= (await this.#newestHead())?.writer ?? null;
    if (this.#owner !== null) await this.#handoverSignal.send(this.#owner, {});
  }

  async #probe(): Promise<void> {
    // Newer packs may already have been compacted into a base.
    if (await this.#advance(await this.#newest(BASES, baseKey(this.pack)))) return;
    await this.#requests.create(probeKey(this.pack), SIGNAL_BYTES);
    this.#hasProbed = true;
  }

  /** Resolves with the reason not to take over from an unresponsive owner, or with null if there is none. */
  async #whyNotDepose(): Promise<string | null> {
    const flags = (await this.#newestHead())?.flags ?? null;
    if (flags === null) return `the owner is silent, and its pack ${this.pack} cannot be read`;
    if ((flags & OwnerFlag.ANSWERS_PROBES) === 0) {
      return 'the owner is silent, but its release of sidelog does not answer probes';
    }
    if ((flags & OwnerFlag.ACKS_FROM_DISK) === 0) return null;
    return 'the owner is silent, but it acknowledges from its disk and may only be offline';
  }

  async #newestHead(): Promise<ObjectHead | null> {
    return (await this.#headOf(packKey(this.pack))) ?? this.#headOf(baseKey(this.pack));
  }

  async #headOf(key: string): Promise<ObjectHead | null> {
    try {
      return decodeObject(key, await this.#requests.get(key), Object.values(ObjectKind));
    } catch (error) {
      if (!(error instanceof BadObjectError)) throw error;
      return null;
    }
  }

  /** Resolves with whether `pack` is newer than the known one. */
  async #advance(pack: number): Promise<boolean> {
    if (pack <= this.pack) return false;
    await this.deleteProbe();
    this.pack = pack;
    this.#quietPolls = 0;
    this.blockedReason = null;
    return true;
  }

  async #newest(prefix: string, after: string): Promise<number> {
    let newest = 0;
    for await (const objects of this.#requests.scan(prefix, after)) {
      for (const { key, size } of objects) {
        newest = Math.max(newest, numberOf(key));
        // The owner may have changed if there is a new fence, or a base that hides one.
        if (size === FENCE_SIZE || prefix === BASES) this.#owner = null;
      }
    }
    return newest;
  }
}

// Tells a topic that is being deleted from one that lacks a partition. A deletion removes the partitions before the
// head, so the catalog shows offline partitions in both cases. Only a deletion raises their number.
import type { Directory } from '../../node/directory.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { logsOfTopic } from './partitions.ts';

/** A deletion that makes no progress for this long counts as interrupted. */
const STALL_MS = 2_000;
const POLL_MS = 25;

interface Observation {
  /** The uid of the topic's head. */
  readonly uid: string;
  readonly offlineCount: number;
  readonly sinceMs: number;
}

export class OfflineTopics {
  readonly #directory: Directory;
  /** By topic. They keep a partition that stays offline from delaying every call. */
  readonly #observations = new Map<string, Observation>();

  constructor(directory: Directory) {
    this.#directory = directory;
  }

  /** Waits for the next step of a deletion, if there is one. The topic must exist, and have an offline partition. */
  async isBeingDeleted(caller: KafkaCaller, topic: string): Promise<boolean> {
    const { front, alarms } = caller;
    const { uid, offlineCount, sinceMs } = this.#observe(topic, front.nowMs);
    while (front.nowMs < sinceMs + STALL_MS && !caller.isHurried) {
      await alarms.waitUntil(front.nowMs + POLL_MS);
      if (this.#uidOf(topic) !== uid) return true;
      const countNow = this.#offlineCountOf(topic);
      if (countNow !== offlineCount) return countNow > offlineCount;
    }
    return false;
  }

  #observe(topic: string, nowMs: number): Observation {
    const current = { uid: this.#uidOf(topic)!, offlineCount: this.#offlineCountOf(topic), sinceMs: nowMs };
    const earlier = this.#observations.get(topic);
    if (earlier?.uid === current.uid && earlier.offlineCount === current.offlineCount) return earlier;
    for (const [name, { uid }] of this.#observations)
      if (this.#uidOf(name) !== uid) this.#observations.delete(name);
    this.#observations.set(topic, current);
    return current;
  }

  #uidOf(topic: string): string | undefined {
    return this.#directory.find(topic)?.log.uid;
  }

  #offlineCountOf(topic: string): number {
    return logsOfTopic(this.#directory, topic).filter((log) => log === null).length;
  }
}

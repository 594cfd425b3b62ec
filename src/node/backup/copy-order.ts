// Decides the order in which a backup copies logs. Which logs a log feeds (feeds.ts) is known only after it
// has been copied, so a log is copied again if it turns out to be fed by a log that was copied later. If that
// log hands off records itself, its copy is extended instead (extend-copy.ts), which ends any cycle.
//
// Invariant: when nothing is left to copy, each log was copied or extended after every handoff that the
// copies of its feeders record. A record that moved during the backup is therefore in at least one copy.
import { type Links, linkTo } from './feeds.ts';

/**
 * The most times that a backup copies one log. Two logs that keep moving records to each other would
 * otherwise be copied forever if trims prevent every extension.
 */
const COPIES_MAX = 8;

export interface NamedLog {
  readonly uid: string;
  readonly name: string;
}

interface Entry<Log> {
  readonly log: Log;
  /** The logs that this log moves records to or receives them from, according to its latest copy. */
  links: Links;
  copies: number;
  isDue: boolean;
}

export class CopyOrder<Log extends NamedLog> {
  readonly #entries = new Map<string, Entry<Log>>();
  /** Keys that identify the logs to which the already copied logs move records. */
  readonly #fed = new Set<string>();

  /**
   * Adds the logs that are not yet known, in name order. A log that receives records, such as a dead-letter
   * log, must be copied after its source, and its name usually sorts later.
   */
  add(logs: readonly Log[]): void {
    for (const log of logs.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
      const links = { outgoing: [], incoming: [linkTo(log.name)], progress: 0 };
      if (!this.#entries.has(log.uid)) this.#entries.set(log.uid, { log, links, copies: 0, isDue: true });
    }
  }

  /**
   * Returns the next log to copy, or null if none is left. A log that receives records from other logs is
   * deferred, because it must be copied after all of them.
   */
  next(): Log | null {
    let fewest: Entry<Log> | null = null;
    for (const entry of this.#entries.values()) {
      if (!entry.isDue || entry.copies >= COPIES_MAX) continue;
      if (!entry.links.incoming.some((link) => this.#fed.has(link))) return entry.log;
      if (fewest === null || entry.copies < fewest.copies) fewest = entry;
    }
    return fewest?.log ?? null;
  }

  /**
   * Records that a log was copied. `links` is null if no copy was made. Returns true if the log has handed
   * off records that no earlier copy showed.
   */
  copied({ uid }: Log, links: Links | null): boolean {
    const entry = this.#entries.get(uid)!;
    const hasMoved = links !== null && links.progress !== entry.links.progress;
    entry.links = links ?? { outgoing: [], incoming: [], progress: 0 };
    entry.copies++;
    entry.isDue = false;
    if (!hasMoved) return false;
    const outgoing = new Set(links.outgoing);
    for (const link of outgoing) this.#fed.add(link);
    for (const other of this.#entries.values()) {
      if (other !== entry && other.links.incoming.some((link) => outgoing.has(link))) other.isDue = true;
    }
    return true;
  }

  /** Makes a log due again, with a new allowance of copies. Ignores an unknown uid. */
  repeat(uid: string): void {
    const entry = this.#entries.get(uid);
    if (entry === undefined) return;
    entry.isDue = true;
    entry.copies = 0;
  }

  /** Returns true if the log's latest copy shows that it may have handed off records. */
  hasHandedOff({ uid }: Log): boolean {
    return this.#entries.get(uid)!.links.progress > 0;
  }

  /** Records that a copy was extended. An extension can reveal more feeders, but it adds no handoff. */
  extended({ uid }: Log, incoming: readonly string[]): void {
    const entry = this.#entries.get(uid)!;
    entry.links = { ...entry.links, incoming: [...new Set([...entry.links.incoming, ...incoming])] };
    entry.copies++;
    entry.isDue = false;
  }

  /**
   * Returns the logs whose copies may lack records that other logs moved to them. Call it after the last
   * copy.
   */
  unfinished(): Log[] {
    return [...this.#entries.values()].filter(({ isDue }) => isDue).map(({ log }) => log);
  }
}

// The order in which a backup copies logs. Whom a log feeds (feeds.ts) shows only in its copy, so a log that
// turns out to be fed by a later one is copied again.
//
// Invariant: when nothing is left to copy, each log's copy is younger than all that the copies of its feeders
// have let go. So a record that moved meanwhile is in one of the two, or in both.
import { type Links, linkTo } from './feeds.ts';

/** Logs that feed each other without a pause never come to an end. */
const COPIES_MAX = 8;

export interface NamedLog {
  readonly uid: string;
  readonly name: string;
}

interface Entry<Log> {
  readonly log: Log;
  /** Those of its last copy. */
  links: Links;
  copies: number;
  isDue: boolean;
}

export class CopyOrder<Log extends NamedLog> {
  readonly #entries = new Map<string, Entry<Log>>();
  /** The outgoing links of the copies so far. */
  readonly #fed = new Set<string>();

  /** Passes over those that it has. By name, since most logs that are fed sort after their feeders. */
  add(logs: readonly Log[]): void {
    for (const log of logs.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
      const links = { outgoing: [], incoming: [linkTo(log.name)], progress: 0 };
      if (!this.#entries.has(log.uid)) this.#entries.set(log.uid, { log, links, copies: 0, isDue: true });
    }
  }

  /** The log to copy now; null = none. One that is known to be fed waits, since it may have more feeders. */
  next(): Log | null {
    let fewest: Entry<Log> | null = null;
    for (const entry of this.#entries.values()) {
      if (!entry.isDue || entry.copies >= COPIES_MAX) continue;
      if (!entry.links.incoming.some((link) => this.#fed.has(link))) return entry.log;
      if (fewest === null || entry.copies < fewest.copies) fewest = entry;
    }
    return fewest?.log ?? null;
  }

  /** `links` is null if there is no copy. True if the log has let records go that no earlier copy showed. */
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

  /** At the end: the logs whose copies may lack what their feeders have let go. */
  unfinished(): Log[] {
    return [...this.#entries.values()].filter(({ isDue }) => isDue).map(({ log }) => log);
  }
}

// Remembers where one connection's consumer is in each log, to notice when that log is recreated or restored.
//
// A consumer that continues at its old offset would silently skip the first records of the new log, so it gets
// OFFSET_OUT_OF_RANGE. After that error most clients jump to the end, so an offset that the consumer may have chosen
// for the new log never gets it.
import { type LogFinder, partitionOfLog } from '../../node/topics.ts';

/** The consumer's next offset is from `offset` to `nextOffset`, depending on how many records it has used. */
export interface ReadPlace {
  readonly logUid: Buffer;
  readonly offset: number;
  readonly nextOffset: number;
  /** Whether the log is known to have had an ordered pass. */
  readonly isOrdered: boolean;
}

export class ReadPlaces {
  readonly #byLog = new Map<string, ReadPlace>();
  /** Unlike a place, an entry stays while its log is absent from a Fetch. */
  readonly #begun = new Set<string>();
  readonly #directory: LogFinder;

  constructor(directory: LogFinder) {
    this.#directory = directory;
  }

  /** Returns the uid of the log from which the consumer has got `offset`, or null if it has chosen that offset. */
  uidAt(log: string, offset: number): Buffer | null {
    const place = this.#byLog.get(this.#keyOf(log));
    const continues = place !== undefined && offset >= place.offset && offset <= place.nextOffset;
    return continues && offset > 0 ? place.logUid : null;
  }

  isOrdered(log: string, logUid: Buffer): boolean {
    const place = this.#byLog.get(this.#keyOf(log));
    return place?.isOrdered === true && place.logUid.equals(logUid);
  }

  set(log: string, place: ReadPlace): void {
    this.#byLog.set(this.#keyOf(log), place);
  }

  /** Whether the consumer has sent a Fetch for the log since it last asked where to start. */
  hasBegun(log: string): boolean {
    return this.#begun.has(log);
  }

  begin(log: string): void {
    this.#begun.add(log);
  }

  /** Keeps a long-lived connection from collecting the names of deleted logs. */
  forgetDeleted(): void {
    for (const log of this.#begun) if (!this.#directory.find(log)) this.#begun.delete(log);
  }

  /** Called when the consumer asks where to start, or has been told that its offset is invalid. */
  forget(log: string): void {
    this.#byLog.delete(this.#keyOf(log));
    this.#begun.delete(log);
  }

  /** Forgets the logs that have left the consumer's Fetch. */
  keepOnly(logs: readonly string[]): void {
    const keys = new Set(logs.map((log) => this.#keyOf(log)));
    for (const key of this.#byLog.keys()) if (!keys.has(key)) this.#byLog.delete(key);
  }

  /** Partition 0 has its topic's name, because a plain log and a partitioned topic can replace each other. */
  #keyOf(log: string): string {
    const facts = log.endsWith('.p0') ? this.#directory.find(log)?.log : undefined;
    return (facts && partitionOfLog(facts)?.topic) ?? log;
  }
}

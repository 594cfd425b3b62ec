// Remembers where one connection's consumer is in each log, to notice when that log is recreated or restored.
//
// A consumer that continues at its old offset would silently skip the first records of the new log, so it gets
// OFFSET_OUT_OF_RANGE. After that error most clients jump to the end, so an offset that the consumer may have chosen
// for the new log never gets it.

/** The consumer's next offset is from `offset` to `nextOffset`, depending on how many records it has used. */
export interface ReadPlace {
  readonly logUid: Buffer;
  readonly offset: number;
  readonly nextOffset: number;
}

export class ReadPlaces {
  readonly #byLog = new Map<string, ReadPlace>();

  /** Returns the uid of the log from which the consumer has got `offset`, or null if it has chosen that offset. */
  uidAt(log: string, offset: number): Buffer | null {
    const place = this.#byLog.get(log);
    const continues = place !== undefined && offset >= place.offset && offset <= place.nextOffset;
    return continues && offset > 0 ? place.logUid : null;
  }

  set(log: string, place: ReadPlace): void {
    this.#byLog.set(log, place);
  }

  /** Called when the consumer asks where to start, or has been told that its offset is invalid. */
  forget(log: string): void {
    this.#byLog.delete(log);
  }

  /** Forgets the logs that have left the consumer's Fetch. */
  keepOnly(logs: ReadonlySet<string>): void {
    for (const log of this.#byLog.keys()) if (!logs.has(log)) this.#byLog.delete(log);
  }
}

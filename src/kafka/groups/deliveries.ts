// The records that this node has sent to consumers, and that no group has committed yet. With `--drain`, a node stops
// sending records before it shuts down, and waits for those commits. Some clients give up their partitions without a
// commit when their only broker refuses connections, and the group would then read the records again.
//
// A Fetch names no group, so a delivery is matched with a commit by its offset alone.

/** Clients commit every five seconds by default. A consumer without a group never commits. */
const COMMIT_WAIT_MS = 10_000;

interface Reader {
  readonly isClosed: boolean;
}

interface LogDeliveries {
  /** The offset after the latest record that each connection has received. */
  readonly readers: Map<Reader, { readonly nextOffset: number; readonly untilMs: number }>;
  /** The latest offset that each group has committed through this node. */
  readonly commits: Map<string, number>;
}

export class Deliveries {
  /** While this is set, a Fetch returns no records. */
  isPaused = false;
  readonly #logs = new Map<string, LogDeliveries>();
  #nowMs = 0;
  #sweptMs = 0;

  /** Whether more connections are at some offset than groups have committed it. */
  get isCommitAwaited(): boolean {
    this.#sweep();
    return [...this.#logs.values()].some(({ readers, commits }) => {
      const unmatched = [...commits.values()];
      return [...readers.values()].some(({ nextOffset }) => {
        const at = unmatched.indexOf(nextOffset);
        if (at >= 0) unmatched.splice(at, 1);
        return at < 0;
      });
    });
  }

  noteDelivery(reader: Reader, log: string, nextOffset: number, nowMs: number): void {
    if (!this.#logs.has(log)) this.#logs.set(log, { readers: new Map(), commits: new Map() });
    this.#logs.get(log)!.readers.set(reader, { nextOffset, untilMs: nowMs + COMMIT_WAIT_MS });
  }

  noteCommit(group: string, log: string, offset: number): void {
    this.#logs.get(log)?.commits.set(group, offset);
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    if (nowMs - this.#sweptMs >= COMMIT_WAIT_MS) this.#sweep();
  }

  #sweep(): void {
    this.#sweptMs = this.#nowMs;
    for (const [log, { readers, commits }] of this.#logs) {
      for (const [reader, { untilMs }] of readers)
        if (reader.isClosed || this.#nowMs >= untilMs) readers.delete(reader);
      const offsets = new Set([...readers.values()].map(({ nextOffset }) => nextOffset));
      for (const [group, offset] of commits) if (!offsets.has(offset)) commits.delete(group);
      if (readers.size === 0) this.#logs.delete(log);
    }
  }
}

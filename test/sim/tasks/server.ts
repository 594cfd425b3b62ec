// The server's side of a queue: its jobs, and a journal log with the rules of docs/protocol/keys.md.
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';

export class Server {
  jobs = [];
  /** Includes the trimmed records, so that a record's offset is its index. */
  records = [];
  logStart = 0;
  lastFence = 0;
  isReplaced = false;

  constructor(random) {
    this.logUid = random.bytes(16).toString('hex');
  }

  /** A backup copies the journal log after the queue's log, so the journal can have later fences and jobs. */
  backUp(random) {
    const copy = new Server(random);
    const jobs = random.chance(0.3) ? this.jobs.slice(0, -1) : this.jobs;
    copy.jobs = jobs.map((job) => ({ ...job, steps: new Map(job.steps), holder: null }));
    copy.records = [...this.records];
    copy.logStart = this.logStart;
    copy.lastFence = random.between(0, this.lastFence);
    return copy;
  }

  /** `end` is below the end of the log on a replica that is behind. */
  read(key, from = this.logStart, end = this.records.length) {
    this.#checkOffset(from);
    const records = this.records.slice(from, end).filter((record) => record.key === key);
    return { records, nextOffset: Math.max(from, end), logStart: this.logStart };
  }

  /** A page ends after `maxRecords`, and sometimes earlier. */
  readPage(key, from, maxRecords, random) {
    const end = random.chance(0.1) ? Math.min(this.records.length, from + 2) : undefined;
    const page = this.read(key, from, end);
    if (page.records.length < maxRecords) return page;
    const records = page.records.slice(0, maxRecords);
    return { ...page, records, nextOffset: records.at(-1).offset + 1 };
  }

  append(records, unchangedSince, appendTime) {
    const changes = Object.entries(unchangedSince).flatMap(([key, since]) => this.read(key, since).records);
    if (changes.length > 0) throw new ProtocolError(ErrorCode.KEY_CHANGED);
    if (records.some(({ key }) => !(key in unchangedSince))) throw new TypeError('a key has no condition');
    for (const { key, value, headers = [] } of records) {
      this.records.push({
        key,
        offset: this.records.length,
        appendTime,
        value: Buffer.from(value),
        headers: headers.map(([name, text]) => [name, Buffer.from(text)]),
      });
    }
    return { nextOffset: this.records.length };
  }

  /** Deletes up to `count` records that were appended before the time. */
  trim(beforeMs, count) {
    for (let i = 0; i < count && this.records[this.logStart]?.appendTime < beforeMs; i++) this.logStart++;
  }

  #checkOffset(offset) {
    if (this.isReplaced) throw new ProtocolError(ErrorCode.LOG_CHANGED);
    if (offset < this.logStart) throw new ProtocolError(ErrorCode.OFFSET_OUT_OF_RANGE);
  }
}

// Who changed what, who was refused, and who could not prove who they are: one JSON object a line in the file of --audit-log,
// and refusals in the log too, once a minute and client.
//
// The file is opened for each write, so it may be rotated at any time. Lines are bounded: what repeats within a minute is
// counted, and what the disk cannot take is left out and counted.
import { promises as fs } from 'node:fs';
import type { Logger } from '../text/logger.ts';
import type { Judged } from '../serve/service.ts';
import { opName } from '../wire/ops.ts';
import type { Identity } from '../wire/session/ports.ts';

type Entry = Readonly<Record<string, string | number | undefined>>;

const MINUTE_MS = 60_000;
/** Different refusals that are told apart within a minute, and lines that wait for the disk. */
const DIFFERENT_MAX = 1000;
const WAITING_MAX = 10_000;

export class Audit {
  readonly #logger: Logger;
  readonly #path: string | null;
  readonly #refusals = new Repeated((entry) => this.#write(entry));
  readonly #subjects = new Repeated((entry) => this.#logger.log('warn', 'refused', entry));
  #waiting: string[] = [];
  #writing: Promise<void> | null = null;
  lostLines = 0;

  constructor(logger: Logger, path: string | null) {
    this.#logger = logger;
    this.#path = path;
  }

  readonly judged: Judged = (identity, op, log, isAllowed, effect, details) => {
    this.note(identity, opName(op), log, isAllowed, effect, details);
  };

  /** `op` is the name of an op, or the method and path of a request over HTTP. */
  note(identity: Identity, op: string, log: string, isAllowed: boolean, effect?: string, details?: Entry): void {
    const { name: subject, mechanism, from } = identity;
    const event = isAllowed ? 'allowed' : 'refused';
    const entry = { event, subject, mechanism, from, op, log: log || undefined, ...details, effect };
    if (isAllowed) return this.#write(entry);
    this.#refusals.add(`${subject} ${op} ${log} ${JSON.stringify(details)}`, entry);
    this.#subjects.add(subject, { subject, op, log: log || undefined, reason: 'no line of the policy allows it' });
  }

  /** Somebody at an address did not prove who it is. */
  unknown(peer: string, reason: string): void {
    const host = peer.replace(/:\d+$/, '');
    const entry = { event: 'not authenticated', from: host, reason };
    this.#refusals.add(`${host} ${reason}`, entry);
    this.#subjects.add(host, { from: host, reason });
  }

  tick(nowMs: number): void {
    this.#refusals.tick(nowMs);
    this.#subjects.tick(nowMs);
  }

  /** Resolves when everything is written. */
  async close(): Promise<void> {
    this.tick(Infinity);
    while (this.#writing !== null) await this.#writing;
  }

  #write(entry: Entry): void {
    if (this.#path === null) return;
    if (this.#waiting.length >= WAITING_MAX) this.lostLines++;
    else this.#waiting.push(`${JSON.stringify({ time: new Date().toISOString(), ...entry })}\n`);
    this.#writing ??= this.#flush(this.#path).finally(() => (this.#writing = null));
  }

  async #flush(path: string): Promise<void> {
    while (this.#waiting.length > 0) {
      const lines = this.#waiting;
      this.#waiting = [];
      try {
        await fs.appendFile(path, lines.join(''), { mode: 0o600 });
      } catch (error) {
        this.lostLines += lines.length;
        this.#logger.log('error', 'audit log not written', { file: path, reason: (error as Error).message, lines: this.lostLines });
      }
    }
  }
}

/** Passes on the first of equal entries at once, and at the end of the minute how many more there were. */
class Repeated {
  readonly #say: (entry: Entry) => void;
  readonly #seen = new Map<string, { readonly entry: Entry; count: number }>();
  #endMs = NaN;

  constructor(say: (entry: Entry) => void) {
    this.#say = say;
  }

  add(key: string, entry: Entry): void {
    const known = this.#seen.get(this.#seen.size < DIFFERENT_MAX || this.#seen.has(key) ? key : '');
    if (known !== undefined) known.count++;
    else if (this.#seen.size < DIFFERENT_MAX) {
      this.#seen.set(key, { entry, count: 0 });
      this.#say(entry);
    } else {
      this.#seen.set('', { entry: { event: 'refused', reason: 'too many different ones to tell apart' }, count: 1 });
    }
  }

  tick(nowMs: number): void {
    if (this.#seen.size === 0 || Number.isNaN(this.#endMs)) this.#endMs = nowMs + MINUTE_MS;
    if (nowMs < this.#endMs) return;
    const ended = [...this.#seen.values()];
    this.#seen.clear();
    for (const { entry, count } of ended) if (count > 0) this.#say({ ...entry, repeated: count });
  }
}

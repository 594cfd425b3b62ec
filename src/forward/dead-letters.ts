// Writes the dead letter of a forward's dying records, and then lets the position pass them.
import type { DyingRange, ForwardRow } from '../replica/modules/forwards.ts';
import type { LogReplica } from '../replica/replica.ts';
import { DeadLetterWriter } from '../serve/dead-letters.ts';
import type { DeadLetter } from '../wire/dead-letter.ts';
import { ProtocolError } from '../wire/errors.ts';
import type { Logs } from '../wire/session/logs.ts';
import { UnreadableError } from '../replica/records/unpack.ts';
import { LOST } from './position.ts';
import type { ForwardPosition } from './position.ts';
import { ForwardError } from './retries.ts';
import type { ForwardSettings } from './settings.ts';
import { ForwardSource } from './source.ts';

const LOG_LINE_EVERY_MS = 1_000;

/** `logs` must be open for the server's own identity. */
export function letterWriter(logs: Logs, settings: ForwardSettings, batchBytesMax: number): DeadLetterWriter {
  const { log, name, deadLetterLog } = settings;
  return new DeadLetterWriter(logs, deadLetterLog, { log, kind: 'forward', name }, batchBytesMax);
}

export class DeadLetters {
  readonly #settings: ForwardSettings;
  readonly #replica: LogReplica;
  readonly #position: ForwardPosition;
  readonly #writer: DeadLetterWriter;
  #writing: Promise<void> | null = null;
  #loggedMs = -Infinity;

  constructor(logs: Logs, settings: ForwardSettings, replica: LogReplica, position: ForwardPosition) {
    this.#settings = settings;
    this.#replica = replica;
    this.#position = position;
    this.#writer = letterWriter(logs, settings, replica.context.maxBatchBytes);
  }

  /** The loop and a `skip` may both ask. Rejects with ForwardError or ProtocolError. */
  write(): Promise<void> {
    this.#writing ??= this.#write().finally(() => {
      this.#writing = null;
    });
    return this.#writing;
  }

  async #write(): Promise<void> {
    const position = this.#position;
    const row = await position.committed();
    const { dying } = row;
    if (dying === null) return;
    let isReadable = false;
    try {
      const { lost } = await this.#writer.write({
        series: row.series,
        first: row.letters,
        offsets: [row.position],
        load: async () => {
          const letter = await this.#load(row.position, dying);
          isReadable = letter.record !== null;
          return letter;
        },
        confirm: () => position.confirm(),
      });
      position.markDead(row, lost > 0);
      if (lost > 0 && isReadable) this.#logTooLarge(row, dying);
      else this.#log(row, dying, lost > 0);
    } catch (error) {
      if (!(error instanceof ProtocolError) || !position.isLeading) throw error;
      const { name, deadLetterLog } = this.#settings;
      const problem = `the dead letter of offset ${row.position} cannot be written to ${deadLetterLog}`;
      const remedy = `Mend that, or go on without it: "sidelog forward skip ${name} --discard"`;
      throw new ForwardError('held', `${problem}: ${error.message}. ${remedy}`);
    }
    await position.committed();
  }

  async #load(offset: number, { next, reason, status, answer }: DyingRange): Promise<DeadLetter> {
    const { descriptor } = this.#replica;
    const details: Record<string, string> = {
      'log-uid': descriptor.uid,
      target: this.#settings.target,
      reason,
    };
    if (status !== '') details['status'] = status;
    if (reason === LOST) {
      const range = { 'last-offset': String(next - 1), count: String(next - offset), lost: answer };
      return { offset, record: null, details: { ...details, ...range } };
    }
    if (answer !== '') details['answer'] = answer;
    try {
      const { key, value, headers, clientTime } = await new ForwardSource(this.#replica).load(offset, 1);
      return {
        offset,
        record: { key, value, headers: headers.length > 0 ? headers : undefined, clientTime },
        details,
      };
    } catch (error) {
      if (!(error instanceof UnreadableError)) throw error;
      return { offset, record: null, details: { ...details, lost: error.message } };
    }
  }

  #logTooLarge({ position: offset }: ForwardRow, { reason, status }: DyingRange): void {
    const { name: forward, log, deadLetterLog } = this.#settings;
    const givenUp = `${reason} ${status}`.trim();
    const read = `"sidelog consume ${log} --from ${offset} --count 1"`;
    this.#replica.context.logEvent('error', 'forward has lost records', {
      forward,
      log,
      offset,
      deadLetterLog,
      records: 1,
      reason: `${givenUp}, and the record is too large for a dead letter`,
      remedy: `save it with ${read} while the log has it; raise --max-batch so that further letters fit`,
    });
  }

  #log(
    { position: offset }: ForwardRow,
    { next, reason, status, answer }: DyingRange,
    isLost: boolean,
  ): void {
    const { clock, logEvent } = this.#replica.context;
    const { name: forward, log, deadLetterLog } = this.#settings;
    const fields = { forward, log, offset, deadLetterLog };
    if (isLost) {
      logEvent('error', 'forward has lost records', { ...fields, records: next - offset, reason: answer });
    } else if (clock.monotonicMs() - this.#loggedMs >= LOG_LINE_EVERY_MS) {
      this.#loggedMs = clock.monotonicMs();
      logEvent('warn', 'forward wrote a dead letter', { ...fields, reason: `${reason} ${status}`.trim() });
    }
  }
}

// Writes dead letters for the records that a forward has given up on (its dying records), and then advances
// the position past them.
import type { DyingRange, ForwardRow } from '../../../replica/modules/forwards/forwards.ts';
import type { Handoff } from '../../../replica/modules/handoffs.ts';
import { READ_ONE_SIZE } from '../../../replica/records/log-records.ts';
import { UnreadableError } from '../../../replica/records/unpack.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { DeadLetterWriter, LETTERS_AT_ONCE } from '../../dead-letters/writer.ts';
import { describeHandoff, stageHandoff } from '../../../serve/handoffs.ts';
import type { NodeService } from '../../../serve/service.ts';
import { inheritedSources } from '../../../serve/permissions/sources.ts';
import type { DeadLetter } from '../../../wire/dead-letter.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import type { Logs } from '../../../wire/session/logs.ts';
import { dyingLetters, LOST } from './dying.ts';
import { deliveryOf } from '../http-target/http-sender.ts';
import { detailsOf, letterWithRecord } from './letter-format.ts';
import type { ForwardPosition } from '../position.ts';
import { writerSeries } from '../redrive/state.ts';
import { ForwardError } from '../retries.ts';
import type { ForwardSettings } from '../settings.ts';
import { ForwardSource } from '../source.ts';
import type { Forward, Upstream } from '../upstream.ts';

const LOG_LINE_EVERY_MS = 1_000;

/** `logs` must be open for the server's own identity. */
export function letterWriter(logs: Logs, settings: ForwardSettings, batchBytesMax: number): DeadLetterWriter {
  const { log, name, deadLetterLog } = settings;
  return new DeadLetterWriter(logs, deadLetterLog, { log, kind: 'forward', name }, batchBytesMax);
}

interface LetterPorts {
  readonly logs: Logs;
  readonly service: NodeService;
}

/** Describes the dead-letter log after a write. Rejects with ProtocolError. */
export function letterHandoff(
  { service, logs }: LetterPorts,
  { deadLetterLog }: ForwardSettings,
): Promise<Handoff | null> {
  return describeHandoff(service, logs, { log: deadLetterLog });
}

export class DeadLetters {
  readonly #ports: LetterPorts;
  readonly #settings: ForwardSettings;
  readonly #upstream: Upstream;
  readonly #source: ForwardSource;
  readonly #replica: LogReplica;
  readonly #position: ForwardPosition;
  readonly #writer: DeadLetterWriter;
  #writing: Promise<void> | null = null;
  #loggedMs = -Infinity;

  constructor(ports: LetterPorts, forward: Forward, replica: LogReplica, position: ForwardPosition) {
    const { settings, upstream } = forward;
    this.#ports = ports;
    this.#settings = settings;
    this.#upstream = upstream;
    this.#source = new ForwardSource(replica);
    this.#replica = replica;
    this.#position = position;
    this.#writer = letterWriter(ports.logs, settings, replica.context.maxBatchBytes);
  }

  /**
   * Concurrent calls, from the forward's loop and from `skip`, share one write. Rejects with ForwardError or
   * ProtocolError.
   */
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
    const count = Math.min(dyingLetters(row), LETTERS_AT_ONCE);
    try {
      const written = await this.#writer.write({
        series: writerSeries(position.redrive, row, 'letters', row.letters),
        first: row.letters,
        offsets: Array.from({ length: count }, (_, at) => row.position + at),
        inherited: inheritedSources(this.#replica),
        load: (at) => this.#load(row, dying, at),
        confirm: () => position.confirm(),
      });
      stageHandoff(this.#replica, await letterHandoff(this.#ports, this.#settings));
      position.markDead(row, written.count, written.lost);
      this.#log(row, dying, dying.reason === LOST ? dying.next - row.position : written.lost);
    } catch (error) {
      if (!(error instanceof ProtocolError) || !position.isLeading) throw error;
      const { name, deadLetterLog } = this.#settings;
      const problem = `the dead letter of offset ${row.position} cannot be written to ${deadLetterLog}`;
      const records = dying.next - row.position > 1 ? `the records before offset ${dying.next}` : 'it';
      const remedy = `Fix that, or continue without ${records}: "sidelog forward skip ${name} --discard"`;
      throw new ForwardError('held', `${problem}: ${error.message}. ${remedy}`);
    }
    await position.committed();
  }

  /** Builds the dead letter for the dying record at offset `row.position + at`. */
  async #load(row: ForwardRow, dying: DyingRange, at: number): Promise<DeadLetter> {
    const { uid: logUid } = this.#replica.descriptor;
    const offset = row.position + at;
    const stamp = { logUid, target: this.#settings.target, series: row.series, number: row.letters + at };
    if (dying.reason === LOST) {
      const { next, answer } = dying;
      const range = { 'last-offset': String(next - 1), count: String(next - offset), lost: answer };
      return { offset, record: null, details: { ...detailsOf(stamp, { ...dying, answer: '' }), ...range } };
    }
    const details = detailsOf(stamp, dying);
    try {
      const record = await this.#source.load(offset, READ_ONE_SIZE);
      const upstream = this.#upstream;
      const key = upstream.kind === 'http' ? upstream.keyOf?.(deliveryOf(row, logUid, [record])) : undefined;
      return letterWithRecord(record, details, key);
    } catch (error) {
      if (!(error instanceof UnreadableError)) throw error;
      return { offset, record: null, details: { ...details, lost: error.message } };
    }
  }

  #log({ position: offset }: ForwardRow, { reason, status, answer }: DyingRange, lost: number): void {
    const { clock, logEvent } = this.#replica.context;
    const { name: forward, log, deadLetterLog } = this.#settings;
    const fields = { forward, log, offset, deadLetterLog };
    if (lost > 0) {
      logEvent('error', 'forward has lost records', { ...fields, records: lost, reason: answer });
    } else if (clock.monotonicMs() - this.#loggedMs >= LOG_LINE_EVERY_MS) {
      this.#loggedMs = clock.monotonicMs();
      logEvent('warn', 'forward wrote a dead letter', { ...fields, reason: `${reason} ${status}`.trim() });
    }
  }
}

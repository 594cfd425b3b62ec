// The requests that a mirror sends to its source. Only those that store a position need more than the permission
// `read`.
import { Reader, type Writer } from '../../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { Layout, Values } from '../../wire/layout.ts';
import { NONE } from '../../wire/limits.ts';
import * as messages from '../../wire/messages.ts';
import type { FieldsOf, ResponseOf } from '../../wire/operation.ts';
import { DESCRIBE_BUDGET } from '../../wire/operations/budget.ts';
import { DESCRIBE_COMPACTION } from '../../wire/operations/compaction.ts';
import { DESCRIBE_READERS, type ReadersResponse } from '../../wire/operations/mirror-readers.ts';
import { MIRROR_ROLE, type RoleResponse } from '../../wire/operations/mirrors.ts';
import { SOFT_POSITION, type SoftAction, SoftReader } from '../../wire/operations/soft-positions.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../../wire/ops.ts';
import { partitionName } from '../../wire/partitions.ts';
import { ForwardError } from '../forwards/retries.ts';
import type { SendRequest } from '../forwards/upstream.ts';
import { type Place, READ_SCHEDULE } from '../schedules/copy/operations.ts';
import type { Mirror } from './task.ts';

export type SourceSettings = Values<typeof messages.describeLogResponse> & ResponseOf<typeof DESCRIBE_BUDGET>;

/** The size that a mirror expects of a batch until it has seen one. */
export const UNKNOWN_BATCH_SIZE = 1024 * 1024;

const DAMAGED = 'the source is damaged: restore it, or trim past the damage';

const UNSUPPORTED: readonly number[] = [ErrorCode.UNKNOWN_OP, ErrorCode.UNSUPPORTED_FEATURE];
const WITHOUT_SOFT_POSITION: readonly number[] = [
  ...UNSUPPORTED,
  ErrorCode.LOG_STOPPED,
  ErrorCode.FORBIDDEN,
  ErrorCode.STORAGE_FULL,
];

const READ = {
  from: From.OFFSET,
  flags: 0,
  value: 0,
  positionName: '',
  minBytes: 1,
  maxBytes: 1,
  maxWaitMs: 0,
};

/** One log on one connection. The first `describe` pins its uid. Every method rejects with ForwardError. */
export class SourceLog {
  readonly #send: SendRequest;
  readonly #mirror: Pick<Mirror, 'pages' | 'server'>;
  readonly #ref: { readonly log: string; logUid?: Buffer };
  #hasRole = true;
  /** The source audits every refusal, so a forbidden request is not repeated on this connection. */
  #mayConsume = true;

  constructor(send: SendRequest, log: string, mirror: Pick<Mirror, 'pages' | 'server'>) {
    this.#send = send;
    this.#mirror = mirror;
    this.#ref = { log };
  }

  partition(index: number): SourceLog {
    return new SourceLog(this.#send, partitionName(this.#ref.log, index), this.#mirror);
  }

  async describe(): Promise<SourceSettings> {
    const info = await this.#ask(
      Op.DESCRIBE_LOG,
      messages.describeLogRequest,
      {},
      messages.describeLogResponse,
    );
    this.#ref.logUid = info.logUid;
    const { op, request, response } = DESCRIBE_BUDGET;
    return { ...info, ...(await this.#ask(op, request, {}, response)) };
  }

  /** Returns the start and the end that the source's leader has confirmed. */
  range(): Promise<messages.FetchResponse> {
    return this.fetch({ from: From.NEXT, flags: FETCH_LINEARIZABLE });
  }

  fetch(fields: Partial<messages.FetchRequest>): Promise<messages.FetchResponse> {
    return this.#ask(Op.FETCH, messages.fetchRequest, { ...READ, ...fields }, messages.fetchResponse);
  }

  /** Fetches the batch that contains `offset`, once the node has memory for it. The caller must not keep it. */
  async fetchBatch(offset: number): Promise<messages.FetchResponse> {
    const { pages, server: source } = this.#mirror;
    const reservation = await pages.reserve({ source, wantedBytes: 1, batchBytes: UNKNOWN_BATCH_SIZE });
    return this.fetch({ value: offset }).finally(reservation.release);
  }

  find(time: number): Promise<Values<typeof messages.findOffsetResponse>> {
    return this.#ask(Op.FIND_OFFSET, messages.findOffsetRequest, { time }, messages.findOffsetResponse);
  }

  async tableStart(): Promise<number> {
    const { op, request, response } = DESCRIBE_COMPACTION;
    return (await this.#ask(op, request, {}, response)).tableStart ?? 0;
  }

  /** Resolves with null if the source runs release 0.10 below active version 8. */
  async role(): Promise<RoleResponse | null> {
    const { op, request, response } = MIRROR_ROLE;
    const [frame] = this.#hasRole ? await this.#frames(op, request, { promotes: 0 }) : [];
    this.#hasRole = frame !== undefined;
    return frame === undefined ? null : response.read(new Reader(frame));
  }

  /** Resolves with null if the source runs release 0.10, or is below active version 10. */
  async readers(fields: Omit<FieldsOf<typeof DESCRIBE_READERS>, 'log'>): Promise<ReadersResponse | null> {
    const { op, request, response } = DESCRIBE_READERS;
    const [frame] = await this.#frames(op, request, fields);
    return frame === undefined ? null : response.read(new Reader(frame));
  }

  schedule(place: Place, maxBytes: number): Promise<ResponseOf<typeof READ_SCHEDULE>> {
    const { op, request, response } = READ_SCHEDULE;
    return this.#ask(op, request, { place, maxBytes }, response);
  }

  async positions(): Promise<messages.PositionInfo[]> {
    const frames = await this.#frames(Op.LIST_POSITIONS, messages.listPositionsRequest, {});
    return frames.flatMap((frame) => messages.listPositionsResponse.read(new Reader(frame)).positions);
  }

  /** Resolves with false if the source's disk is full. Reading must continue, because that may free the disk. */
  async putPosition(name: string, offset: number, prevTerm?: number): Promise<boolean> {
    const fields = { name, offset, expected: NONE, prevTerm };
    return (await this.#frames(Op.PUT_POSITION, messages.putPositionRequest, fields)).length > 0;
  }

  /** Resolves with whether the soft position exists. A source that refuses the request is read without one. */
  async changeSoftPosition(name: string, action: SoftAction, offset: number): Promise<boolean> {
    const { op, request, response } = SOFT_POSITION;
    const fields = { name, reader: SoftReader.MIRROR, action, offset };
    const [frame] = this.#mayConsume ? await this.#frames(op, request, fields) : [];
    return frame !== undefined && response.read(new Reader(frame)).exists;
  }

  async #ask<Q, A>(op: Op, request: Layout<Q>, fields: Omit<Q, 'log'>, response: Layout<A>): Promise<A> {
    return response.read(new Reader((await this.#frames(op, request, fields))[0]!));
  }

  #frames<Q>(op: Op, request: Layout<Q>, fields: Omit<Q, 'log'>): Promise<Buffer[]> {
    const { log } = this.#ref;
    const write = (w: Writer): void => request.write(w, { ...this.#ref, ...fields } as Q);
    return this.#send(op, write).catch((error: unknown) => {
      if (!(error instanceof ProtocolError)) throw error;
      const { status, code, message } = error;
      if (op === Op.PUT_POSITION && status === ErrorCode.STORAGE_FULL) return [];
      if (op === Op.MIRROR_ROLE && status === ErrorCode.UNSUPPORTED_FEATURE) return [];
      if (op === Op.DESCRIBE_READERS && UNSUPPORTED.includes(status)) return [];
      if (op === Op.SOFT_POSITION && status === ErrorCode.FORBIDDEN) this.#mayConsume = false;
      if (op === Op.SOFT_POSITION && WITHOUT_SOFT_POSITION.includes(status)) return [];
      if (status === ErrorCode.DATA_LOSS) throw new ForwardError('held', `${DAMAGED}; ${message}`);
      throw new ForwardError('retrying', `the source ${log} failed with ${code}: ${message}`);
    });
  }
}

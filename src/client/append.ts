// The request of `client.produce`. It is a class, because closures would be allocated for each append.
import type { Reader, Writer } from '../wire/bytes.ts';
import type { ProtocolError } from '../wire/errors.ts';
import { NONE, TIMEOUT_MS_DEFAULT } from '../wire/limits.ts';
import { Op } from '../wire/ops.ts';
import { readProduceResponse, writeProduceHead } from '../wire/produce-codec.ts';
import { type CallSpec, type ClientContext, call, type LogPins, uidFor } from './call.ts';
import { type Append, withKey } from './idempotency.ts';
import { checkBatch, checkName } from './options.ts';
import { receiptOf } from './producer/producer-batch.ts';
import type { AppendOptions, Receipt } from './types.ts';

/** Time for the response to arrive, or for a new connection, beyond the PRODUCE's own. */
const PRODUCE_EXTRA_MS = 10_000;
const NO_BYTES = Buffer.alloc(0);

interface Request extends Append {
  readonly flags: number;
  readonly timeoutMs: number;
  logUid: Buffer | undefined;
}

class Produce implements CallSpec<Receipt> {
  readonly op = Op.PRODUCE;
  readonly retry = 'certain';
  readonly log: string;
  readonly tail: Buffer;
  readonly timeoutMs: number;
  readonly #pins: LogPins;
  readonly #request: Request;
  readonly #namesOnlyLog: boolean;

  constructor(pins: LogPins, request: Request, batch: Buffer, namesOnlyLog: boolean) {
    this.log = request.log;
    this.tail = batch;
    this.timeoutMs = (request.timeoutMs || TIMEOUT_MS_DEFAULT) + PRODUCE_EXTRA_MS;
    this.#pins = pins;
    this.#request = request;
    this.#namesOnlyLog = namesOnlyLog;
  }

  get mayDuplicate(): boolean {
    return this.#request.expectedOffset === NONE;
  }

  write(w: Writer, grease: number): void {
    writeProduceHead(w, this.#request, grease);
  }

  read(r: Reader): Receipt {
    const response = readProduceResponse(r);
    this.#pins.learn(this.log, response.logUid);
    const receipt = receiptOf(response);
    this.#pins.acked(this.log, this.#request.logUid ?? response.logUid, receipt);
    return receipt;
  }

  followLog(refusal: ProtocolError): boolean {
    const uid = this.#namesOnlyLog ? this.#pins.follow(this.log, refusal) : null;
    if (uid !== null) this.#request.logUid = uid;
    return uid !== null;
  }
}

/** Appends a batch without key conditions. `options` must have been checked. @throws TypeError, CLIENT_CLOSED */
export function append(
  context: ClientContext,
  log: string,
  batch: Uint8Array,
  options: AppendOptions,
): Promise<Receipt> {
  const { timeoutMs = 0, expectedOffset = NONE, fence = 0, logUid, idempotencyKey } = options;
  const { link, pins } = context;
  link.demandOpen();
  const namesOnlyLog = logUid === undefined && expectedOffset === NONE && fence === 0;
  const uid = namesOnlyLog ? pins.forAppend(log) : uidFor(context, log, logUid);
  const request = {
    log: checkName('log', log),
    flags: 0,
    timeoutMs,
    expectedOffset,
    fence,
    logUid: uid,
    batch: NO_BYTES,
  };
  const produce = new Produce(pins, request, checkBatch(batch), namesOnlyLog);
  if (idempotencyKey === undefined) return call(link, produce);
  return call(link, {
    log,
    tail: produce.tail,
    read: (r) => produce.read(r),
    followLog: (refusal) => produce.followLog(refusal),
    ...withKey(request, produce.tail, idempotencyKey, timeoutMs),
  });
}

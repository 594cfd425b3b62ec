// The beginning of a connection, in its order: preface, HELLO, AUTH (docs/protocol.md §2, §5), and PING.
// Each function reads one request and writes its one answer, or the refusal. The session decides which is
// allowed when, and ends the connection after a fatal refusal.
import { readU32 } from '../bytes.ts';
import type { Reader } from '../bytes.ts';
import { CLASS_FATAL, errorClass, ErrorCode, FieldError, ProtocolError } from '../errors.ts';
import { activeFeatures, FEATURES_MINOR } from '../features.ts';
import { greaseAtRandom } from '../layout.ts';
import { FRAME_OVERHEAD_SIZE, FRAME_SIZE_MAX, IDLE_MS_MAX, IDLE_MS_MIN, IDLE_NEVER, PREFACE_SIZE } from '../limits.ts';
import { authRequest, authResponse, helloRequest, helloResponse, ping } from '../messages.ts';
import type { HelloResponse, PrefaceRequest } from '../messages.ts';
import { MAJOR_VERSION, Op, PLANE_CLIENT, PLANE_GOSSIP, PLANE_RAFT_BULK, PLANE_RAFT_CONTROL, PREFACE_MAGIC } from '../ops.ts';
import { writeError, writeOk } from './answers.ts';
import type { OutputQueue } from './output.ts';
import type { Identity, SessionConfig } from './ports.ts';

/** Collects the 8 bytes of a preface from a stream. A wrong magic is refused at its first wrong byte. */
export class PrefaceReader implements PrefaceRequest {
  plane = 0;
  maxMajor = 0;
  minMajor = 0;
  #count = 0;

  get complete(): boolean {
    return this.#count === PREFACE_SIZE;
  }

  /** Takes bytes from chunk; returns how many, or −1 when the magic is wrong. */
  push(chunk: Buffer): number {
    let at = 0;
    while (at < chunk.length && this.#count < PREFACE_SIZE) {
      if (!this.#accept(chunk[at++]!)) return -1;
    }
    return at;
  }

  #accept(byte: number): boolean {
    const at = this.#count++;
    if (at < 4) return byte === ((PREFACE_MAGIC >>> (24 - at * 8)) & 0xff);
    if (at === 4) this.plane = byte;
    else if (at === 5) this.maxMajor = byte;
    else if (at === 6) this.minMajor = byte;
    return true;
  }
}

/**
 * The status that answers a preface, 0 = OK. `refuse` is the status that the listener answers everybody
 * with; it must not depend on anything that the client chose. Other nodes are refused only where TLS is
 * missing: too many clients, or a node that stops, must not part them.
 */
export function judgePreface({ plane, minMajor, maxMajor }: PrefaceRequest, refuse: ErrorCode | 0, takesPeers: boolean): ErrorCode | 0 {
  const isPeer = takesPeers && (plane === PLANE_RAFT_CONTROL || plane === PLANE_RAFT_BULK);
  if (refuse === ErrorCode.TLS_REQUIRED || (refuse !== 0 && !isPeer)) return refuse;
  switch (plane) {
    case PLANE_CLIENT:
      break;
    case PLANE_RAFT_CONTROL:
    case PLANE_RAFT_BULK:
    case PLANE_GOSSIP:
      if (isPeer) break;
      return ErrorCode.FORBIDDEN;
    default:
      return ErrorCode.OP_NOT_ALLOWED;
  }
  const isCommon = minMajor <= MAJOR_VERSION && MAJOR_VERSION <= maxMajor;
  return isCommon ? 0 : ErrorCode.UNSUPPORTED_VERSION;
}

/** Null when HELLO was refused, which is fatal whatever the class of its code. */
export function answerHello(out: OutputQueue, id: number, payload: Reader, config: SessionConfig): Agreement | null {
  try {
    const agreement = agree(payload, config);
    if (config.refusal !== undefined) {
      const { code, ...options } = config.refusal;
      throw new ProtocolError(code, options);
    }
    // Every HELLO has one: a client that cannot ignore an unknown TLV then fails at once, not years later.
    const grease = greaseAtRandom(config.random(), 1);
    writeOk(out, Op.HELLO, id, (w) => helloResponse.write(w, helloAnswer(agreement, config)), false, 0, grease);
    return agreement;
  } catch (error) {
    writeRefusal(out, Op.HELLO, id, error, CLASS_FATAL);
    return null;
  }
}

/** Where `max_frame` stands in a HELLO: behind `minor`. */
const MAX_FRAME_AT = 2;
const MAX_FRAME_END = 6;

export interface Agreement {
  /** Largest frame length that the client takes, in bytes. */
  readonly peerMaxFrame: number;
  /** Milliseconds, or IDLE_NEVER. */
  readonly idleMs: number;
  readonly minor: number;
  /** The feature bits that both sides know. */
  readonly features: number;
  /** The name that the client has given itself. */
  readonly client: string;
}

/**
 * Judges HELLO. `max_frame` is checked before the rest is read, because an error names the first wrong field.
 * @throws ProtocolError WRONG_CLUSTER, or FieldError for the first wrong field.
 */
export function agree(payload: Reader, config: SessionConfig): Agreement {
  const frameSizeMin = config.maxBatch + FRAME_OVERHEAD_SIZE;
  if (payload.remaining >= MAX_FRAME_END && readU32(payload.buffer, payload.position + MAX_FRAME_AT) < frameSizeMin) {
    throw new FieldError('max_frame', ErrorCode.INVALID_ARGUMENT, { limit: frameSizeMin });
  }
  const request = helloRequest.read(payload);
  const isAnyCluster = request.clusterId.every((byte) => byte === 0);
  if (!isAnyCluster && !request.clusterId.equals(config.clusterId)) {
    throw new ProtocolError(ErrorCode.WRONG_CLUSTER, { message: 'this node belongs to another cluster' });
  }
  const features = activeFeatures(request.minor, request.features);
  return {
    peerMaxFrame: Math.min(request.maxFrame, FRAME_SIZE_MAX),
    idleMs: grantIdle(request.idleMs, config),
    // Without a feature of a later minor, the connection speaks 1.0.
    minor: features === 0 ? 0 : FEATURES_MINOR,
    features,
    client: request.client,
  };
}

function helloAnswer(agreement: Agreement, config: SessionConfig): HelloResponse {
  return {
    minor: agreement.minor,
    maxFrame: config.maxFrame,
    idleMs: agreement.idleMs,
    features: agreement.features,
    clusterId: config.clusterId,
    node: config.nodeName,
    maxBatch: config.maxBatch,
    maxInflight: config.maxInflight,
    authRequired: config.authRequired ? 1 : 0,
    server: config.serverVersion,
    authMechs: [...config.authMechs],
  };
}

function grantIdle(wishMs: number, config: SessionConfig): number {
  if (wishMs === 0) return config.idleMs;
  if (wishMs === IDLE_NEVER && config.loopback) return IDLE_NEVER;
  return Math.min(Math.max(wishMs, IDLE_MS_MIN), IDLE_MS_MAX);
}

/** The third AUTH_FAILED of a connection is its last. */
const AUTH_FAILURES_MAX = 3;
const EMPTY = Buffer.alloc(0);

export const AuthVerdict = { DONE: 0, GO_ON: 1, OVER: 2 } as const;
export type AuthVerdict = (typeof AuthVerdict)[keyof typeof AuthVerdict];

/** What AUTH leaves behind between its attempts. */
export interface AuthProgress {
  authFailures: number;
  identity: Identity;
}

/** Where no authentication is required, any AUTH is answered with OK. */
export function answerAuth(
  out: OutputQueue, id: number, payload: Reader, config: SessionConfig, progress: AuthProgress,
): AuthVerdict {
  try {
    const request = authRequest.read(payload);
    if (config.authRequired) {
      const isKnown = config.authMechs.includes(request.mech);
      const identity = isKnown ? config.authenticate(request.mech, request.data) : null;
      if (identity === null) throw new ProtocolError(ErrorCode.AUTH_FAILED, { message: `this ${isKnown ? request.mech : 'way to authenticate'} is not known, or no longer valid` });
      progress.identity = identity;
    }
    writeOk(out, Op.AUTH, id, (w) => authResponse.write(w, { done: 1, data: EMPTY }), false);
    return AuthVerdict.DONE;
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    if (error.status === ErrorCode.AUTH_FAILED) progress.authFailures++;
    const isOver = progress.authFailures >= AUTH_FAILURES_MAX;
    writeRefusal(out, Op.AUTH, id, error, isOver ? CLASS_FATAL : 0);
    return isOver ? AuthVerdict.OVER : AuthVerdict.GO_ON;
  }
}

export function answerPing(out: OutputQueue, id: number, payload: Reader): void {
  try {
    const request = ping.read(payload);
    writeOk(out, Op.PING, id, (w) => ping.write(w, request), false);
  } catch (error) {
    writeRefusal(out, Op.PING, id, error, 0);
  }
}

/** Answers with a ProtocolError, `classBits` added to its class; throws any other error again. */
function writeRefusal(out: OutputQueue, op: number, id: number, error: unknown, classBits: number): void {
  if (!(error instanceof ProtocolError)) throw error;
  const { status, retryAfterMs, message, detail } = error;
  writeError(out, op, id, status, { ...detail, message, retryAfterMs, class: errorClass(status) | classBits });
}

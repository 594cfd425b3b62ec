// Bodies of control batches: the entries of a log that are not records. They have an index but no offset, and clients
// never get them. This file knows their bytes; state.ts knows what they mean.
//
//   0 u8 type   1 u8 flags (1 = a version that does not know the type may ignore it)   2 fields
//   NOOP           –
//   CONFIG         id16 log_uid  bytes data   (the group's voters, as raft/config.ts writes them)
//   INIT_PRODUCER  str name  u64 producer_id (used if the name needs a new id)
//   FENCE          u64 token
//   TRIM           u64 offset            (first record that is kept)
//   POSITIONS      u16 n  n × { str name  u64 offset | NONE = delete }
//                  with the type 11 if an update has details: each update then ends as commit-details.ts says
//   SEAL           id16 log_uid          (the log was deleted: no record follows)
//   STREAM         a note of wire/streams/stream.ts: what HTTP sets in a log without a record
//   BUFFER         u64 budget_bytes  u8 drop_read
//   MODULES        u8 is_announcement  u16 n  n × { u8 module id  bytes change }   (modules/states.ts)
//   COMMAND        bytes data            (for the log's own state machine, see commands.ts)
//
// The files of a log can become another log, with a log_uid of its own (node/logs/restore.ts). CONFIG and SEAL say something
// of one log only, so they name it and mean nothing in another.
//
// Invariant: decode(encode(c)) equals c, and a body with a byte too many is refused. The time of a change is the
// batch's append_time.
import { assert, unreachable } from '../wire/assert.ts';
import { Reader, readList, writeList, Writer } from '../wire/bytes.ts';
import type { Codec } from '../wire/bytes.ts';
import { ID_SIZE, LIST_LENGTH_MAX } from '../wire/limits.ts';
import { bufferRules, streamNote } from '../wire/streams/stream.ts';
import type { BufferRules, StreamNote } from '../wire/streams/stream.ts';
import { type CommitDetails, readWithDetails, writeDetails } from './commit-details.ts';

/** Append only: the numbers are in every log on disk. DETAILED_POSITIONS has 11, and BLOCK_MANIFEST 12. */
export const ControlType = {
  /** Never on disk: an unknown entry that may be ignored decodes to this. */
  IGNORED: 0,
  NOOP: 1,
  CONFIG: 2,
  INIT_PRODUCER: 3,
  FENCE: 4,
  TRIM: 5,
  POSITIONS: 6,
  SEAL: 7,
  STREAM: 8,
  BUFFER: 9,
  MODULES: 10,
  COMMAND: 32,
} as const;
export type ControlType = (typeof ControlType)[keyof typeof ControlType];

/** The type on disk of a POSITIONS entry with details. It decodes to POSITIONS. */
const DETAILED_POSITIONS = 11;

/** The type on disk of modules/kafka/block-manifest.ts. It decodes to IGNORED. */
export const BLOCK_MANIFEST = 12;

export const FLAG_IGNORABLE = 1;

/** Where the log_uid of CONFIG and SEAL stands in their body. */
const LOG_UID_AT = 2;

export interface PositionUpdate {
  readonly name: string;
  /** The next offset to read, or NONE to delete the position. */
  readonly offset: number;
  /** An update without details clears those of the position. */
  readonly details?: CommitDetails;
}

/** A change of a state module, in that module's encoding. */
export interface ModuleChange {
  readonly moduleId: number;
  readonly data: Buffer;
}

export const moduleChanges: Codec<readonly ModuleChange[]> = {
  write(w, changes) {
    writeList(w, changes, (_, { moduleId, data }) => {
      w.u8(moduleId);
      w.bytes(data);
    });
  },
  read: (r) => readList(r, 'changes', () => ({ moduleId: r.u8('module'), data: Buffer.from(r.bytes('change')) })),
};

export type Control =
  | { readonly type: typeof ControlType.IGNORED }
  | { readonly type: typeof ControlType.NOOP }
  | { readonly type: typeof ControlType.CONFIG; readonly logUid: Buffer; readonly data: Buffer }
  | { readonly type: typeof ControlType.INIT_PRODUCER; readonly name: string; readonly producerId: number }
  | { readonly type: typeof ControlType.FENCE; readonly token: number }
  | { readonly type: typeof ControlType.TRIM; readonly offset: number }
  | { readonly type: typeof ControlType.POSITIONS; readonly updates: readonly PositionUpdate[] }
  | { readonly type: typeof ControlType.SEAL; readonly logUid: Buffer }
  | { readonly type: typeof ControlType.STREAM; readonly note: StreamNote }
  | { readonly type: typeof ControlType.BUFFER; readonly rules: BufferRules }
  | {
      readonly type: typeof ControlType.MODULES;
      readonly isAnnouncement: boolean;
      readonly changes: readonly ModuleChange[];
    }
  | { readonly type: typeof ControlType.COMMAND; readonly data: Buffer };

/** The body of a control batch; `buildControlBatch` of wire/batch.ts puts the header before it. */
export function encodeControl(control: Control): Buffer {
  const w = new Writer();
  const hasDetails = control.type === ControlType.POSITIONS && control.updates.some(({ details }) => details !== undefined);
  w.u8(hasDetails ? DETAILED_POSITIONS : control.type);
  w.u8(0);
  switch (control.type) {
    case ControlType.NOOP:
      break;
    case ControlType.CONFIG:
      w.id16(control.logUid);
      w.bytes(control.data);
      break;
    case ControlType.COMMAND:
      w.bytes(control.data);
      break;
    case ControlType.INIT_PRODUCER:
      w.str(control.name);
      w.u64(control.producerId);
      break;
    case ControlType.FENCE:
      w.u64(control.token);
      break;
    case ControlType.TRIM:
      w.u64(control.offset);
      break;
    case ControlType.POSITIONS:
      writeUpdates(w, control.updates, hasDetails);
      break;
    case ControlType.STREAM:
      streamNote.write(w, control.note);
      break;
    case ControlType.BUFFER:
      bufferRules.write(w, control.rules);
      break;
    case ControlType.MODULES:
      w.u8(Number(control.isAnnouncement));
      moduleChanges.write(w, control.changes);
      break;
    case ControlType.SEAL:
      w.id16(control.logUid);
      break;
    case ControlType.IGNORED:
      assert(false, 'an ignored control entry has no bytes of its own');
      break;
    default:
      return unreachable(control);
  }
  return w.view();
}

/**
 * Reads the body buffer[start, end). The result holds copies only.
 * @throws StateError UNKNOWN_CONTROL or BAD_CONTROL
 */
export function decodeControl(buffer: Buffer, start: number, end: number): Control {
  const r = new Reader(buffer, start, end);
  try {
    const type = r.u8('type');
    const flags = r.u8('flags');
    if ((flags & ~FLAG_IGNORABLE) !== 0) throw new StateError('BAD_CONTROL', `control flags ${flags}`);
    const control = readFields(r, type);
    if (control === null) {
      if ((flags & FLAG_IGNORABLE) !== 0) return { type: ControlType.IGNORED };
      throw new StateError('UNKNOWN_CONTROL', `control entry of type ${type}: a newer version wrote it`);
    }
    r.expectEnd();
    return control;
  } catch (error) {
    if (error instanceof StateError) throw error;
    throw new StateError('BAD_CONTROL', 'the body of a control entry is broken', { cause: error });
  }
}

function readFields(r: Reader, type: number): Control | null {
  switch (type) {
    case ControlType.NOOP:
      return { type };
    case ControlType.CONFIG:
      return { type, logUid: Buffer.from(r.id16('log_uid')), data: Buffer.from(r.bytes('data')) };
    case ControlType.COMMAND:
      return { type, data: Buffer.from(r.bytes('data')) };
    case ControlType.INIT_PRODUCER:
      return { type, name: r.str('name'), producerId: r.u64('producer_id') };
    case ControlType.FENCE:
      return { type, token: r.u64('token') };
    case ControlType.TRIM:
      return { type, offset: r.u64('offset') };
    case ControlType.POSITIONS:
    case DETAILED_POSITIONS:
      return { type: ControlType.POSITIONS, updates: readUpdates(r, type === DETAILED_POSITIONS) };
    case ControlType.STREAM:
      return { type, note: streamNote.read(r) };
    case ControlType.BUFFER:
      return { type, rules: bufferRules.read(r) };
    case ControlType.MODULES:
      return { type, isAnnouncement: r.u8('is_announcement') !== 0, changes: moduleChanges.read(r) };
    case ControlType.SEAL:
      return { type, logUid: Buffer.from(r.id16('log_uid')) };
    default:
      return null;
  }
}

/** Whether the body buffer[start, end) is that of a CONFIG of the log `logUid`; one that is cut short counts as one. */
export function isConfigOf(buffer: Buffer, start: number, end: number, logUid: Buffer): boolean {
  if (start === end || buffer[start] !== ControlType.CONFIG) return false;
  const at = start + LOG_UID_AT;
  return end < at + ID_SIZE || logUid.compare(buffer, at, at + ID_SIZE) === 0;
}

function writeUpdates(w: Writer, updates: readonly PositionUpdate[], hasDetails: boolean): void {
  assert(updates.length <= LIST_LENGTH_MAX, 'one entry carries at most 65,535 position updates');
  w.u16(updates.length);
  for (const update of updates) {
    w.str(update.name);
    w.u64(update.offset);
    if (hasDetails) writeDetails(w, update.details);
  }
}

function readUpdates(r: Reader, hasDetails: boolean): PositionUpdate[] {
  const count = r.u16('count');
  const updates: PositionUpdate[] = [];
  for (let i = 0; i < count; i++) {
    const update = { name: r.str('name'), offset: r.u64OrNone('offset') };
    updates.push(hasDetails ? readWithDetails(r, update) : update);
  }
  return updates;
}

/**
 * `UNKNOWN_CONTROL`: a control entry of a type that this version does not know, because a newer one wrote it.
 * `BAD_CONTROL`: a known type with a broken body. `BAD_ENTRY`: an entry that does not fit the state before it.
 * `BAD_SNAPSHOT`: a snapshot that is damaged, of another log, or of another version.
 */
export type StateErrorCode = 'UNKNOWN_CONTROL' | 'BAD_CONTROL' | 'BAD_ENTRY' | 'BAD_SNAPSHOT';

/**
 * A committed entry or a stored snapshot cannot be applied. The replica must stop and say why. If it went on, it would
 * have to guess, and replicas might guess differently. Thrown before the state has changed.
 */
export class StateError extends Error {
  override name = 'StateError';
  readonly code: StateErrorCode;

  constructor(code: StateErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

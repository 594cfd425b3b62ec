// Bodies of control batches: the entries of a log that are not records. They have an index but no offset, and clients
// never get them. This file knows their bytes; state.ts knows what they mean.
//
//   0 u8 type   1 u8 flags (1 = a version that does not know the type may ignore it)   2 fields
//   NOOP           –
//   CONFIG         id16 log_uid  bytes data   (the group's voters, as raft/config.ts writes them)
//   INIT_PRODUCER  str name  u64 producer_id (used if the name needs a new id)
//                  with the type 13, u64 evicted_id follows: the producer that a full table removes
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
import { assert } from '../wire/assert.ts';
import { Reader, readList, writeList, Writer } from '../wire/bytes.ts';
import type { Codec } from '../wire/bytes.ts';
import { bool, id16, keptBytes, str, struct, u64, type Variant } from '../wire/layout.ts';
import { ID_SIZE, LIST_LENGTH_MAX } from '../wire/limits.ts';
import { bufferRules, streamNote } from '../wire/streams/stream.ts';
import { type CommitDetails, readWithDetails, writeDetails } from './commit-details.ts';

/** Append only: the numbers are in every log on disk. DETAILED_POSITIONS has 11, BLOCK_MANIFEST 12 and EVICTING_INIT 13. */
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

/** The type on disk of an INIT_PRODUCER entry that names the evicted producer. It decodes to INIT_PRODUCER. */
const EVICTING_INIT = 13;
const evictingInit = struct({ name: str, producerId: u64, evictedId: u64 });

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

/** POSITIONS is missing here, because it has two types on disk. */
const BODIES = {
  [ControlType.NOOP]: struct({}),
  [ControlType.CONFIG]: struct({ logUid: id16, data: keptBytes }),
  [ControlType.INIT_PRODUCER]: struct({ name: str, producerId: u64 }),
  [ControlType.FENCE]: struct({ token: u64 }),
  [ControlType.TRIM]: struct({ offset: u64 }),
  [ControlType.SEAL]: struct({ logUid: id16 }),
  [ControlType.STREAM]: struct({ note: streamNote }),
  [ControlType.BUFFER]: struct({ rules: bufferRules }),
  [ControlType.MODULES]: struct({ isAnnouncement: bool, changes: moduleChanges }),
  [ControlType.COMMAND]: struct({ data: keptBytes }),
};
const BODY_BY_TYPE: Partial<Record<number, Codec<object>>> = BODIES;

export type Control =
  | { readonly type: typeof ControlType.IGNORED }
  | { readonly type: typeof ControlType.POSITIONS; readonly updates: readonly PositionUpdate[] }
  | (Variant<'type', typeof BODIES> & { readonly evictedId?: number | undefined });

/** The body of a control batch; `buildControlBatch` of wire/batch.ts puts the header before it. */
export function encodeControl(control: Control): Buffer {
  assert(control.type !== ControlType.IGNORED, 'an ignored control entry has no bytes of its own');
  const w = new Writer();
  if (control.type === ControlType.INIT_PRODUCER && control.evictedId !== undefined) {
    w.u8(EVICTING_INIT);
    w.u8(0);
    evictingInit.write(w, { ...control, evictedId: control.evictedId });
    return w.view();
  }
  const hasDetails = control.type === ControlType.POSITIONS && control.updates.some(({ details }) => details !== undefined);
  w.u8(hasDetails ? DETAILED_POSITIONS : control.type);
  w.u8(0);
  if (control.type === ControlType.POSITIONS) writeUpdates(w, control.updates, hasDetails);
  else BODY_BY_TYPE[control.type]!.write(w, control);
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
  if (type === ControlType.POSITIONS || type === DETAILED_POSITIONS) {
    return { type: ControlType.POSITIONS, updates: readUpdates(r, type === DETAILED_POSITIONS) };
  }
  if (type === EVICTING_INIT) return { type: ControlType.INIT_PRODUCER, ...evictingInit.read(r) };
  const body = BODY_BY_TYPE[type];
  return body === undefined ? null : ({ type, ...body.read(r) } as Control);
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
  return readList(r, 'count', () => {
    const update = { name: r.str('name'), offset: r.u64OrNone('offset') };
    return hasDetails ? readWithDetails(r, update) : update;
  });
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

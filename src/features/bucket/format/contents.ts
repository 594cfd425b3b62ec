// The JSON contents of packs, runs and bases (docs/storage-format.md). Everything read from a bucket is
// validated here, because uids are used in file paths and sizes are used for reads.
import type { TimeKept } from '../../../node/time/ages.ts';
import { decodeDescriptor, encodeDescriptor, type LogDescriptor } from '../../../replica/settings.ts';
import {
  count,
  either,
  id,
  listOf,
  oneOf,
  orNull,
  record,
  type Shape,
  text,
} from '../../../wire/json-shapes.ts';
import { BadObjectError } from '../errors.ts';
import type { AckKind } from '../ports.ts';
import { type DecodedObject, numberOf, RUNS } from './objects.ts';

/** The state of a log after one of its entries. The next entry must continue from this state. */
export interface LogPoint {
  readonly index: number;
  /** The term and the time are 0 if they were lost with the entry. */
  readonly term: number;
  readonly nextOffset: number;
  readonly appendTime: number;
  /** The header_crc of the entry at `index`, or 0 if it is unknown. */
  readonly check: number;
}

export const LOG_BEGINNING: LogPoint = { index: 0, term: 0, nextOffset: 0, appendTime: 0, check: 0 };

/** The entries after `from`, up to and including `to`, exactly as they are stored in segment files. */
export interface EntriesPart {
  readonly uid: string;
  readonly size: number;
  readonly from: LogPoint;
  readonly to: LogPoint;
}

/** The contents of the snapshot file at index `snapshot`. */
export interface SnapshotPart {
  readonly uid: string;
  readonly size: number;
  readonly snapshot: number;
}

export type Part = EntriesPart | SnapshotPart;

export interface LoadedPart {
  readonly part: Part;
  readonly bytes: Buffer;
}

/**
 * The metadata changes of a consistent cut. They are applied in the order of these fields, before the cut's
 * parts.
 */
export interface Changes {
  readonly nodeId: string;
  readonly ack: AckKind;
  readonly activeVersion: number;
  readonly removed: readonly string[];
  readonly renamed: readonly { readonly from: string; readonly to: string }[];
  /**
   * Logs that were created or altered. If `start` is set, the log begins at that point and its earlier
   * contents are dropped. A log whose descriptor has `deletedMs` is in the trash until it is `removed`.
   */
  readonly logs: readonly { readonly descriptor: string; readonly start: LogPoint | null }[];
}

export interface PackContents {
  /** The number of the first pack of the consistent cut that this pack belongs to. */
  readonly first: number;
  readonly parts: readonly Part[];
  /** Set only in the last pack of a consistent cut. */
  readonly changes: Changes | null;
}

/** A part stored in a run. Its `uid` is the one that the log had when the run was written. */
export type InRun<Kind extends Part> = Kind & { readonly run: string };

export interface BaseLog {
  readonly descriptor: string;
  readonly start: LogPoint;
  readonly end: LogPoint;
  readonly snapshot: InRun<SnapshotPart> | null;
  /** The log's entry parts, in order and without gaps. The first part may begin before `start`. */
  readonly entries: readonly InRun<EntriesPart>[];
}

/** The node-wide state that a bucket records. */
export interface NodeRecord {
  readonly nodeId: string;
  readonly ack: AckKind;
  readonly activeVersion: number;
  /** The writer id of the last consistent cut. */
  readonly author: string;
  /**
   * The first pack of the last consistent cut that created, altered or removed a log. 0 if no log has ever
   * existed.
   */
  readonly changedAt: number;
}

export interface BaseContents extends NodeRecord {
  readonly time: TimeKept | null;
  /** The runs that this base references, oldest first. */
  readonly runs: readonly { readonly key: string; readonly size: number }[];
  readonly logs: readonly BaseLog[];
  /**
   * The number of the last base that dropped records of a log that needs erasure, or 0. Later objects hold no erased
   * value. Absent up to release 0.10, as is `hasErased`.
   */
  readonly trimmedAt?: number;
  /** Whether a tombstone has ever erased a value on this node. */
  readonly hasErased?: boolean;
}

export interface Base extends BaseContents {
  readonly number: number;
  readonly clusterId: string;
  readonly writer: string;
}

const point = record({ index: count, term: count, nextOffset: count, appendTime: count, check: count });
const run: Shape = (value) => typeof value === 'string' && value.startsWith(RUNS) && numberOf(value) > 0;
const descriptor: Shape = (value) => text(value) && typeof decode(value as string) !== 'string';
const entries = { uid: id, size: count, from: point, to: point };
const snapshot = { uid: id, size: count, snapshot: count };
const parts = listOf(either(record(entries), record(snapshot)));
const ack = oneOf('bucket', 'disk');

const CHANGES = record({
  nodeId: id,
  ack,
  activeVersion: count,
  removed: listOf(id),
  renamed: listOf(record({ from: id, to: id })),
  logs: listOf(record({ descriptor, start: orNull(point) })),
});
const PACK = record({ first: count, parts, changes: orNull(CHANGES) });
const RUN = record({ parts });
const BASE_LOG = record({
  descriptor,
  start: point,
  end: point,
  snapshot: orNull(record({ ...snapshot, run })),
  entries: listOf(record({ ...entries, run })),
});
const BASE = record({
  nodeId: id,
  ack,
  activeVersion: count,
  author: id,
  changedAt: count,
  time: orNull(record({ clock: record({ nowMs: count, passedMs: count }), ages: record({}) })),
  runs: listOf(record({ key: run, size: count })),
  logs: listOf(BASE_LOG),
  trimmedAt: either(oneOf(undefined), count),
  hasErased: oneOf(undefined, true, false),
});

function checked<Contents>(key: string, { contents }: DecodedObject, shape: Shape): Contents {
  if (!shape(contents)) throw new BadObjectError(key, 'has contents that this version does not understand');
  return contents as Contents;
}

/** Validates a pack's contents. Throws BadObjectError, as do `baseOf` and `loadParts`. */
export function packContents(key: string, object: DecodedObject): PackContents {
  return checked(key, object, PACK);
}

export function baseOf(key: string, object: DecodedObject): Base {
  const { number, clusterId, writer } = object;
  return { ...checked<BaseContents>(key, object, BASE), number, clusterId, writer };
}

/** Splits the payload of a pack or a run into its parts. */
export function loadParts(key: string, object: DecodedObject): LoadedPart[] {
  let at = 0;
  const loaded = checked<{ parts: Part[] }>(key, object, RUN).parts.map((part) => {
    at += part.size;
    return { part, bytes: object.payload.subarray(at - part.size, at) };
  });
  if (at !== object.payload.length) throw new BadObjectError(key, 'is not as long as its parts');
  return loaded;
}

export function isSnapshot(part: Part): part is SnapshotPart {
  return 'snapshot' in part;
}

/** Whether the part stands for entries whose loss was accepted. It needs active version 9. */
export function isGap(part: Part): boolean {
  return part.size === 0;
}

/** Compares two points. `check` and `term` are compared only if they are known in both. */
export function isSamePoint(a: LogPoint, b: LogPoint): boolean {
  const isSameEntry = a.check === 0 || b.check === 0 || a.check === b.check;
  const isSameTerm = a.term === 0 || b.term === 0 || a.term === b.term;
  return a.index === b.index && isSameTerm && a.nextOffset === b.nextOffset && isSameEntry;
}

/** Returns the descriptor as the text of `log.json`. */
export function descriptorText(log: LogDescriptor): string {
  return encodeDescriptor(log).toString();
}

/** Parses descriptor text that has already been validated. */
export function descriptorOf(stored: string): LogDescriptor {
  return decode(stored) as LogDescriptor;
}

function decode(stored: string): LogDescriptor | string {
  return decodeDescriptor(Buffer.from(stored));
}

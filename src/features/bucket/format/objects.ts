// The keys of a bucket's objects, and the frame that all of them have (docs/storage-format.md).
//
//    0 u32 magic "SLBK"   4 u32 crc (bytes 8 to the end)   8 u16 format 1   10 u8 kind   11 u8 flags
//   12 id16 cluster_id   28 id16 writer   44 id16 writer of the pack before   60 u64 number
//   68 u32 size of the contents   72 contents as JSON, then the bytes of its parts
//
// Invariant: a fence has exactly the 72 bytes of the head, and every other object more. So a listing tells
// which packs must never be deleted.
import { readU16, readU32, readU64, writeU16, writeU32, writeU64 } from '../../../wire/bytes.ts';
import { crc32 } from '../../../wire/checksum.ts';
import { parseJson } from '../../../wire/json-shapes.ts';
import { ID_SIZE } from '../../../wire/limits.ts';
import { BadObjectError, BucketError } from '../errors.ts';

const MAGIC = 0x534c_424b;
const FORMAT = 1;
const AT_CRC = 4;
const AT_FORMAT = 8;
const AT_KIND = 10;
const AT_FLAGS = 11;
const AT_CLUSTER = 12;
const AT_WRITER = 28;
const AT_WRITER_BEFORE = 44;
const AT_NUMBER = 60;
const AT_CONTENTS_SIZE = 68;
const HEAD_SIZE = 72;

export const FENCE_SIZE = HEAD_SIZE;
export const NOBODY = '0'.repeat(2 * ID_SIZE);

export const ObjectKind = {
  FENCE: 1,
  /**
   * Marks a takeover by a data directory that uploads its existing logs. No other directory may take over
   * until that upload is complete.
   */
  UPLOAD_FENCE: 2,
  PACK: 3,
  RUN: 4,
  BASE: 5,
} as const;
export type ObjectKind = (typeof ObjectKind)[keyof typeof ObjectKind];

/** What the writer of a pack or a base tells standbys about itself. Release 0.4 writes 0 and ignores the flags. */
export const OwnerFlag = {
  ANSWERS_PROBES: 1,
  /** The writer's disk may hold acknowledged records that the bucket lacks. */
  ACKS_FROM_DISK: 2,
} as const;

export const PACKS = 'packs/';
export const RUNS = 'runs/';
export const BASES = 'bases/';
export const CHECKS = 'checks/';
export const PROBES = 'probes/';
export const RELEASES = 'releases/';
export const HANDOVERS = 'handovers/';
export const PAUSES = 'pauses/';

const DIGITS = 20;
const NUMBERED = /^(?:packs|bases|probes|releases)\/(\d{20})$/;
const NUMBERED_WITH_ID = /^(?:runs|handovers|pauses)\/(\d{20})-[0-9a-f]{32}$/;
const CHECK = /^checks\/[0-9a-f]{32}$/;

export const packKey = (number: number): string => PACKS + padded(number);
export const baseKey = (number: number): string => BASES + padded(number);
export const probeKey = (number: number): string => PROBES + padded(number);
export const releaseKey = (number: number): string => RELEASES + padded(number);
export const runKey = (number: number, id: string): string => `${RUNS}${padded(number)}-${id}`;
export const signalKey = (prefix: string, slot: number, writer: string): string =>
  `${prefix}${padded(slot)}-${writer}`;

function padded(number: number): string {
  return String(number).padStart(DIGITS, '0');
}

/** Returns the number in an object key, or 0 for a key that sidelog did not write. */
export function numberOf(key: string): number {
  const number = Number((NUMBERED.exec(key) ?? NUMBERED_WITH_ID.exec(key))?.[1] ?? 0);
  return Number.isSafeInteger(number) ? number : 0;
}

/** Whether a node could have written this key. The prefix may also hold an app's files, or another node. */
export function isOwnKey(key: string): boolean {
  return numberOf(key) > 0 || CHECK.test(key);
}

export interface ObjectHead {
  readonly kind: ObjectKind;
  /** Bits of OwnerFlag. */
  readonly flags: number;
  readonly clusterId: string;
  /** The writer id, chosen at random for each attempt to take over the bucket. */
  readonly writer: string;
  /** The writer of the previous pack. NOBODY in the first pack, and in runs and bases. */
  readonly writerBefore: string;
  /** The pack number. In a run or a base, the number of the last pack that it covers. */
  readonly number: number;
}

export interface DecodedObject extends ObjectHead {
  readonly size: number;
  /** The parsed JSON contents, or null for a fence. */
  readonly contents: unknown;
  readonly payload: Buffer;
}

export function encodeObject(
  head: ObjectHead,
  contents: object | null,
  parts: readonly Buffer[] = [],
): Buffer {
  const json = Buffer.from(contents === null ? '' : JSON.stringify(contents));
  const bytes = Buffer.concat([Buffer.alloc(HEAD_SIZE), json, ...parts]);
  writeU32(bytes, 0, MAGIC);
  writeU16(bytes, AT_FORMAT, FORMAT);
  bytes[AT_KIND] = head.kind;
  bytes[AT_FLAGS] = head.flags;
  bytes.write(head.clusterId, AT_CLUSTER, 'hex');
  bytes.write(head.writer, AT_WRITER, 'hex');
  bytes.write(head.writerBefore, AT_WRITER_BEFORE, 'hex');
  writeU64(bytes, AT_NUMBER, head.number);
  writeU32(bytes, AT_CONTENTS_SIZE, json.length);
  writeU32(bytes, AT_CRC, crc32(bytes, AT_FORMAT, bytes.length));
  return bytes;
}

/**
 * Throws BadObjectError if the object is invalid or `bytes` is null, and BucketError if a newer build wrote
 * it.
 */
export function decodeObject(key: string, bytes: Buffer | null, kinds: readonly ObjectKind[]): DecodedObject {
  if (bytes === null) throw new BadObjectError(key, 'is missing');
  const isIntact = bytes.length >= HEAD_SIZE && readU32(bytes, 0) === MAGIC;
  if (!isIntact || readU32(bytes, AT_CRC) !== crc32(bytes, AT_FORMAT, bytes.length)) {
    throw new BadObjectError(key, 'is damaged');
  }
  const format = readU16(bytes, AT_FORMAT);
  if (format !== FORMAT) {
    throw new BucketError(`${key} has format ${format}; this version reads ${FORMAT}: use a newer sidelog`);
  }
  const kind = bytes[AT_KIND] as ObjectKind;
  const number = readU64(bytes, AT_NUMBER);
  if (!kinds.includes(kind) || number !== numberOf(key)) {
    throw new BadObjectError(key, 'holds another object');
  }
  const idAt = (at: number): string => bytes.toString('hex', at, at + ID_SIZE);
  const end = HEAD_SIZE + readU32(bytes, AT_CONTENTS_SIZE);
  return {
    kind,
    flags: bytes[AT_FLAGS]!,
    clusterId: idAt(AT_CLUSTER),
    writer: idAt(AT_WRITER),
    writerBefore: idAt(AT_WRITER_BEFORE),
    number,
    size: bytes.length,
    contents: end === HEAD_SIZE ? null : parseContents(key, bytes.subarray(HEAD_SIZE, end)),
    payload: bytes.subarray(end),
  };
}

function parseContents(key: string, json: Buffer): unknown {
  const value = parseJson(json);
  if (value === undefined) throw new BadObjectError(key, 'is damaged');
  return value;
}

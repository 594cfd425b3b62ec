// Claim tokens. A worker gets one with each job, and presents it to settle the job or to extend its lease.
import { readU32, readU64, writeU32, writeU64 } from '../bytes.ts';
import { crc32 } from '../checksum.ts';
import type { Field } from '../layout.ts';
import { ID_SIZE } from '../limits.ts';

/**
 * A token is: id16 log_uid, u32 group id, u64 claim, u64 offset, u32 checksum of these. Workers can treat it
 * as opaque.
 */
export const TOKEN_SIZE = 40;
const AT_GROUP = ID_SIZE;
const AT_CLAIM = AT_GROUP + 4;
const AT_OFFSET = AT_CLAIM + 8;
const AT_CHECKSUM = AT_OFFSET + 8;

export interface TokenParts {
  /** Distinguishes the group from an earlier group of the same name. */
  readonly groupId: number;
  /** Increases with every record that the log hands out, so it can fence writes to other systems. */
  readonly claim: number;
  readonly offset: number;
}

export function makeToken(logUid: Buffer, { groupId, claim, offset }: TokenParts): Buffer {
  const token = Buffer.allocUnsafe(TOKEN_SIZE);
  token.set(logUid);
  writeU32(token, AT_GROUP, groupId);
  writeU64(token, AT_CLAIM, claim);
  writeU64(token, AT_OFFSET, offset);
  writeU32(token, AT_CHECKSUM, checksumOf(token));
  return token;
}

/** Parses a token. Returns null if it is corrupt or belongs to another log. */
export function readToken(token: Buffer, logUid: Buffer): TokenParts | null {
  if (readU32(token, AT_CHECKSUM) !== checksumOf(token)) return null;
  for (let i = 0; i < ID_SIZE; i++) if (token[i] !== logUid[i]) return null;
  return { groupId: readU32(token, AT_GROUP), claim: fenceOf(token), offset: readU64(token, AT_OFFSET) };
}

/**
 * A scratch buffer. `crc32` creates a view of each buffer that it has not seen, which is slower than copying
 * the token here.
 */
const checksummed = Buffer.alloc(TOKEN_SIZE);

function checksumOf(token: Buffer): number {
  checksummed.set(token);
  return crc32(checksummed, 0, AT_CHECKSUM);
}

/** Returns the token's claim number. A later claim on the same log has a higher number. */
export function fenceOf(token: Buffer): number {
  return readU64(token, AT_CLAIM);
}

/** Formats a token as 80 hex digits, for JSON and environment variables. */
export function tokenText(token: Buffer): string {
  return token.toString('hex');
}

/** Parses the text form of a token. Returns null if it is malformed. */
export function tokenOfText(text: string): Buffer | null {
  return /^[0-9a-f]{80}$/.test(text) ? Buffer.from(text, 'hex') : null;
}

/** Reading this field returns a view, not a copy. */
export const token: Field<Buffer> = {
  write: (w, v) => w.raw(v),
  read: (r, field) => r.raw(TOKEN_SIZE, field),
};

// Encodes cursors and selections. They hold all the state of a search, so they survive a change of leader.
//
// Invariant: a token's offsets are used only under the log_uids and for the group that it was issued for. An
// offset is never reused under one log_uid (I8), so a selection cannot come to mean other jobs.
import { type Codec, Reader, Writer } from '../../bytes.ts';
import { crc32 } from '../../checksum.ts';
import { invalidField } from '../../errors.ts';
import { listOf, str, struct, u64, type Values } from '../../layout.ts';

const CHECKSUM_SIZE = 4;

export const NO_TOKEN: Buffer = Buffer.alloc(0);

const scopeFields = {
  logUid: str,
  series: str,
  /** '' if the search does not read the dead-letter log. */
  deadLogUid: str,
};

/** The ranges of the dead-letter log and of the log that remain to be searched. The ends are exclusive. */
export type Cursor = Values<typeof cursorCodec>;
const cursorCodec = struct({ ...scopeFields, letterFrom: u64, letterEnd: u64, from: u64, end: u64 });

/** A dead job is identified by its dead letter, so that a selection does not include the job's next death. */
export type Selection = Values<typeof selectionCodec>;
const selectionCodec = struct({ ...scopeFields, letterOffsets: listOf(u64), offsets: listOf(u64) });

interface TokenFormat<T> {
  encode(value: T): Buffer;
  /** @throws FieldError */
  decode(token: Buffer): T;
}

/** A token is the format's number, the value and a checksum. The checksum detects accidents, not forgery. */
function tokenFormat<T>(field: string, number: number, codec: Codec<T>): TokenFormat<T> {
  return {
    encode(value) {
      const w = new Writer();
      w.u8(number);
      codec.write(w, value);
      w.u32(crc32(w.view(), 0, w.length));
      return w.view();
    },
    decode(token) {
      const end = token.length - CHECKSUM_SIZE;
      if (end > 0 && token[0] === number && token.readUInt32BE(end) === crc32(token, 0, end)) {
        return codec.read(new Reader(token, 1, end));
      }
      throw invalidField(field, `${field} must be the unchanged value that a job search returned`);
    },
  };
}

export const CURSOR = tokenFormat('cursor', 1, cursorCodec);
export const SELECTION = tokenFormat('selection', 2, selectionCodec);

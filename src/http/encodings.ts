// Encodes the records of a read once for all concurrent responses that send them in the same form. An append
// wakes all readers at the end of a log, and a copy for each of them would multiply the append's size.
//
// Invariants: an encoding is charged to the outgoing budget from before its first byte is copied until its last
// user releases it. Only the encoding is shared: each reader makes its own read, which checks its permission.
import { baseOffset, batchSize, batchTerm, bodyCrc } from '../wire/batch.ts';
import { Writer } from '../wire/bytes.ts';
import type { ReadResult } from '../wire/session/logs.ts';
import type { Account } from '../memory-gate/budget.ts';
import { type Chunk, chunkOf, type ScannedRecord, scan, weightOf } from './chunk.ts';

/** How the records of one log become the bytes of a response. */
export interface Encoder {
  /** Identifies the log and the form. Encoders with the same id must produce the same bytes. */
  readonly id: string;
  readonly countMax: number;
  add(body: Writer, record: ScannedRecord): void;
  finish(body: Writer, chunk: Chunk): Buffer;
}

export interface Encoded<Used extends Encoder = Encoder> {
  readonly chunk: Chunk;
  readonly bytes: Buffer;
  /** The encoder that produced the bytes. It may be that of another reader. */
  readonly encoder: Used;
  /** Call this once, when the bytes have been sent or are not needed. */
  release(): void;
}

interface Encoding {
  readonly bytes: Buffer;
  readonly nextOffset: number;
}

interface Entry {
  readonly encoder: Encoder;
  /** The account of the first user. */
  readonly account: Account;
  encoding: Promise<Encoding> | null;
  chargedBytes: number;
  users: number;
}

export class Encodings {
  readonly #budget: Account;
  readonly #entries = new Map<string, Entry>();

  constructor(budget: Account) {
    this.#budget = budget;
  }

  /** Resolves with null if the account has no room. Rejects with ProtocolError if the records are unreadable. */
  async acquire<Used extends Encoder>(
    read: ReadResult,
    encoder: Used,
    account: Account = this.#budget,
  ): Promise<Encoded<Used> | null> {
    const key = keyOf(read, encoder);
    const entry = this.#entries.get(key) ?? this.#reserve(key, weightOf(read), encoder, account);
    if (entry === null) return null;
    entry.users++;
    try {
      entry.encoding ??= this.#encode(entry, read, encoder);
      const { bytes, nextOffset } = await entry.encoding;
      const release = (): void => this.#release(key, entry);
      return { chunk: chunkOf(read, nextOffset), bytes, encoder: entry.encoder as Used, release };
    } catch (error) {
      this.#release(key, entry);
      throw error;
    }
  }

  #reserve(key: string, size: number, encoder: Encoder, account: Account): Entry | null {
    if (!account.take(size)) return null;
    const entry = { encoder, account, encoding: null, chargedBytes: size, users: 0 };
    this.#entries.set(key, entry);
    return entry;
  }

  async #encode(entry: Entry, read: ReadResult, encoder: Encoder): Promise<Encoding> {
    const body = new Writer();
    const chunk = await scan(read, encoder.countMax, (record) => {
      encoder.add(body, record);
      // Escaping can make a record several times as large as it is in the log.
      if (body.buffer.length > entry.chargedBytes) this.#charge(entry, body.buffer.length);
    });
    const bytes = encoder.finish(body, chunk);
    this.#charge(entry, bytes.length);
    return { bytes, nextOffset: chunk.nextOffset };
  }

  #charge(entry: Entry, size: number): void {
    entry.account.add(size - entry.chargedBytes);
    entry.chargedBytes = size;
  }

  #release(key: string, entry: Entry): void {
    if (--entry.users > 0) return;
    this.#entries.delete(key);
    entry.account.release(entry.chargedBytes);
  }
}

/** The checksums and the last term are part of the key, because a log without fsync can reuse offsets after its node crashes. */
function keyOf({ startOffset, batches }: ReadResult, { id, countMax }: Encoder): string {
  let lastOffset = -1;
  let lastTerm = 0;
  let checksum = 0;
  for (const run of batches) {
    for (let at = 0; at < run.length; at += batchSize(run, at)) {
      lastOffset = baseOffset(run, at);
      lastTerm = batchTerm(run, at);
      checksum = (Math.imul(checksum, 31) + bodyCrc(run, at)) | 0;
    }
  }
  return `${id} ${countMax} ${startOffset} ${lastOffset} ${lastTerm} ${checksum}`;
}

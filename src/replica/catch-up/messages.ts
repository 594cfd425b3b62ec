// The messages between two replicas while one catches up from the other. They have the head of the core's messages
// (raft/codec.ts). The replica that lacks entries asks for each part when it has written the one before, and again for
// what is lost. The leader sends only a few parts ahead of that, so a slow disk or network slows it down.
//
//   leader                                   follower
//     OFFER  what there is        ─────────►
//            ◄───────────────────────────────  WANT  the snapshot from byte n | entries from index n
//     PART   bytes                ─────────►
//            …
//            ◄───────────────────────────────  DONE  installed up to index n, or given up (0)
//
//   OFFER 64  u64 session  u64 first_index  u64 first_offset  u64 term_before  u64 append_time_before
//             u64 snapshot_index  u64 snapshot_term  u64 snapshot_size
//   WANT  65  u64 session  u8 piece  u64 at
//   PART  66  u64 session  u8 piece  u64 at  bytes
//   DONE  67  u64 session  u64 index
//   ASK   68  (nothing)         a replica with a damaged log asks for an offer
//   BORROW 69 u64 session  u64 first_index  u64 last_index  u64 commit_index  u64 anchor_index  u64 anchor_term
//   BORROW_NEXT 70  the same fields; the response begins with the lender's first intact entry of the range
//
// A damaged replica asks any other one for a range by BORROW, and gets a PART, which is empty if the other has nothing
// for it (lending.ts). WANT with session 0 asks for committed entries, to learn who has a lost start of the log.
//
// Invariant: these messages are about committed entries, or entries that the receiver had before, so they change no
// promise.
import { beginMessage, CatchUpKind, endMessage, readMessage } from '../../raft/codec.ts';
import type { Envelope } from '../../raft/types.ts';
import type { Codec, Reader } from '../../wire/bytes.ts';
import { bytes, oneOf, struct, u64, type Variant } from '../../wire/layout.ts';

/** Kinds from here on do not belong to the core. */
export const FIRST_CATCH_UP_KIND = CatchUpKind.Offer;

/** Entries wanted for a repair: part of no session. */
export const NO_SESSION = 0;

export const Piece = { SNAPSHOT: 1, ENTRIES: 2 } as const;
export type Piece = (typeof Piece)[keyof typeof Piece];

/** Where what is wanted or given begins. `at` is a byte of the snapshot, or an index. */
const place = { session: u64, piece: oneOf(Piece.SNAPSHOT, Piece.ENTRIES), at: u64 };

const borrow = struct({
  /** Drawn by the borrower, so that it can ignore the responses to earlier requests. */
  session: u64,
  firstIndex: u64,
  lastIndex: u64,
  /** The borrower's own entries up to here are committed. */
  commitIndex: u64,
  /** An entry of the borrower, at or after `lastIndex`, whose term it knows exactly. */
  anchorIndex: u64,
  anchorTerm: u64,
});

const BODIES = {
  /** A snapshot, and all entries up to it that there are. */
  [CatchUpKind.Offer]: struct({
    /** Drawn by the leader; names this attempt in all that follows. */
    session: u64,
    /** Where its log begins, as a segment's head has it. */
    firstIndex: u64,
    firstOffset: u64,
    termBefore: u64,
    appendTimeBefore: u64,
    /** The entries end here too; committed. */
    snapshotIndex: u64,
    snapshotTerm: u64,
    snapshotSize: u64,
  }),
  [CatchUpKind.Want]: struct(place),
  /** A part with entries has whole batches. */
  [CatchUpKind.Part]: struct({ ...place, bytes }),
  /** The index 0 means that the follower has given up. */
  [CatchUpKind.Done]: struct({ session: u64, index: u64 }),
  [CatchUpKind.Ask]: struct({}),
  [CatchUpKind.Borrow]: borrow,
  [CatchUpKind.BorrowNext]: borrow,
};
const BODY_BY_KIND: Partial<Record<number, Codec<object>>> = BODIES;

export type CatchUpMessage = Envelope & Variant<'kind', typeof BODIES>;
export type Offer = Extract<CatchUpMessage, { kind: typeof CatchUpKind.Offer }>;
export type Want = Extract<CatchUpMessage, { kind: typeof CatchUpKind.Want }>;
export type Part = Extract<CatchUpMessage, { kind: typeof CatchUpKind.Part }>;
export type Done = Extract<CatchUpMessage, { kind: typeof CatchUpKind.Done }>;
export type Ask = Extract<CatchUpMessage, { kind: typeof CatchUpKind.Ask }>;
export type Borrow = Extract<CatchUpMessage, { kind: typeof CatchUpKind.Borrow | typeof CatchUpKind.BorrowNext }>;

export function isBorrow(message: CatchUpMessage): message is Borrow {
  return message.kind === CatchUpKind.Borrow || message.kind === CatchUpKind.BorrowNext;
}

export function encodeCatchUp(message: CatchUpMessage): Buffer {
  const w = beginMessage(message.kind, message, message.kind === CatchUpKind.Part ? 32 + message.bytes.length : 64);
  BODY_BY_KIND[message.kind]!.write(w, message);
  return endMessage(w);
}

/** Null when this version does not understand the message. The bytes of a part are a view of the buffer. */
export function decodeCatchUp(buffer: Buffer): CatchUpMessage | null {
  return readMessage(buffer, 0, buffer.length, readFields);
}

function readFields(r: Reader, kind: number, envelope: Envelope): CatchUpMessage | null {
  const body = BODY_BY_KIND[kind];
  if (body === undefined) return null;
  const message = { ...envelope, kind, ...body.read(r) } as CatchUpMessage;
  if (message.kind === CatchUpKind.Offer && !isValidOffer(message)) return null;
  if (isBorrow(message) && !isValidBorrow(message)) return null;
  return message;
}

/** The log must have at least one entry, and the snapshot must be of that log. */
function isValidOffer({ firstIndex, termBefore, snapshotIndex, snapshotTerm }: Offer): boolean {
  return firstIndex >= 1 && snapshotIndex >= firstIndex && snapshotTerm >= 1 && termBefore <= snapshotTerm;
}

function isValidBorrow({ firstIndex, lastIndex, anchorIndex }: Borrow): boolean {
  return firstIndex >= 1 && lastIndex >= firstIndex && anchorIndex >= lastIndex;
}

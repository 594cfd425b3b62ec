// The state module of forwards to Kafka: what each may already have sent beyond its position. The rules are in
// src/features/forwards/kafka-target/; a change carries their result. docs/storage-format.md has the encoding.
import { readList, writeList } from '../../../wire/bytes.ts';
import type { Reader, Writer } from '../../../wire/bytes.ts';
import {
  hexId,
  list,
  oneOf,
  orNull,
  str,
  struct,
  u16,
  u32,
  u64,
  u64OrNone,
  variants,
} from '../../../wire/layout.ts';
import type { Field, Values } from '../../../wire/layout.ts';
import { needs, type RequiredVersion } from '../../../wire/operation.ts';
import type { ModuleState, StateModule } from '../module.ts';

export const NEEDS_KAFKA_ROUNDS: RequiredVersion = needs(10, 'a forward to Kafka');

export const Partitioner = { murmur2: 1, crc32: 2 } as const;
export type Partitioner = (typeof Partitioner)[keyof typeof Partitioner];

export const KafkaChangeKind = { PUT: 1, FORGET: 2 } as const;

const PRODUCER_ID_SIZE = 8;

const hexProducerId: Field<string> = {
  write: (w, id) => w.raw(Buffer.from(id, 'hex')),
  read: (r, field) => r.raw(PRODUCER_ID_SIZE, field).toString('hex'),
};

/** `topicId` is zero if the broker reports none. */
const destination = struct({ clusterId: str, topic: str, topicId: hexId });
export type Destination = Readonly<Values<typeof destination>>;

/** The id is in hex, because a number cannot hold all 64 bits. */
const producer = struct({ id: hexProducerId, epoch: u16 });
export type ProducerId = Readonly<Values<typeof producer>>;

/** What decides a record's partition. */
const placement = struct({
  partitionCount: u32,
  partitioner: oneOf<Partitioner>(...Object.values(Partitioner)),
  keylessPartition: u32,
});
export type Placement = Readonly<Values<typeof placement>>;

/** The partition has acknowledged all of its records from the forward's position up to `end`. */
const mark = struct({ partition: u32, end: u64 });
export type Mark = Readonly<Values<typeof mark>>;

/** What all attempts at a batch have in common. */
const attemptFields = {
  /** Unix ms. */
  openedAt: u64,
  /** Timestamps that are further ahead than this are lowered. NONE means that none is. */
  aheadMsMax: u64OrNone,
  /** Null without idempotence. */
  producer: orNull(producer),
};

/** The records from its span's start to `end` that no mark covers, as one batch for each partition. */
const round = struct({
  end: u64,
  ...attemptFields,
  batches: list(struct({ partition: u32, sequence: u32, count: u32 })),
});
export type Round = Readonly<Values<typeof round>>;

/** The offsets of a round, which keep their placement until the position has passed them, however often it is split. */
const span = struct({
  /** The forward's origin, which changes whenever offsets are reused or must be sent again. */
  origin: str,
  destination,
  /** The forward's position when the span was stored. */
  start: u64,
  end: u64,
  placement,
  marks: list(mark),
  /** The round that may be in flight. */
  round: orNull(round),
});
export type Span = Readonly<Values<typeof span>>;

/** The batch of the dead letter that was resent last. `digest` identifies the dead letter and its content. */
const letterBatch = struct({
  /** Its offset in the dead-letter log. */
  letter: u64,
  digest: hexId,
  destination,
  ...attemptFields,
  partition: u32,
  sequence: u32,
});
export type LetterBatch = Readonly<Values<typeof letterBatch>>;

const row = struct({
  name: str,
  /** Incremented by each change. */
  revision: u64,
  possiblyRepeated: u64,
  retimed: u64,
  /** The topic of the last round. */
  topic: orNull(struct({ destination, partitionCount: u32 })),
  span: orNull(span),
  letter: orNull(letterBatch),
});
export type KafkaRow = Readonly<Values<typeof row>>;

const changeCodec = variants('kind', {
  [KafkaChangeKind.PUT]: struct({ row }),
  [KafkaChangeKind.FORGET]: struct({ name: str }),
});
type KafkaChange = Values<typeof changeCodec>;

class KafkaRoundTable implements ModuleState<KafkaChange> {
  readonly #rows = new Map<string, KafkaRow>();

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  /** A forward without a row gets one with the revision 0. */
  get(name: string): KafkaRow {
    return (
      this.#rows.get(name) ?? {
        name,
        revision: 0,
        possiblyRepeated: 0,
        retimed: 0,
        topic: null,
        span: null,
        letter: null,
      }
    );
  }

  /** Returns the rows sorted by name. */
  list(): KafkaRow[] {
    return [...this.#rows.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  apply(change: KafkaChange): void {
    if (change.kind === KafkaChangeKind.PUT) this.#rows.set(change.row.name, change.row);
    else this.#rows.delete(change.name);
  }

  write(w: Writer): void {
    writeList(w, this.list(), row.write);
  }

  read(r: Reader): void {
    for (const stored of readList(r, 'forwards', row.read)) this.#rows.set(stored.name, stored);
  }
}

export const KAFKA_ROUNDS: StateModule<KafkaRoundTable, KafkaChange> = {
  id: 49,
  activeVersion: NEEDS_KAFKA_ROUNDS.version,
  codec: changeCodec,
  create: (): KafkaRoundTable => new KafkaRoundTable(),
};

/** Returns at most how many records from `position` on Kafka may have although the position has not passed them. */
export function recordsAhead({ round, marks, end }: Span, position: number): number {
  const sentEnd = marks.reduce((highest, one) => Math.max(highest, one.end), round?.end ?? 0);
  return Math.max(0, Math.min(end, sentEnd) - position);
}

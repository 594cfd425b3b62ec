// Declares the layouts of Kafka's requests and responses. One declaration covers all served versions of a message,
// both directions, and both encodings. In the flexible encoding, lengths are varints and each struct ends with tagged
// fields, which sidelog skips and never sends.
import { isUtf8Range, Writer, unpooled } from '../wire/bytes.ts';
import { MalformedError } from './errors.ts';

/** The array elements of one request, over all nesting levels. Each element becomes an object or a string. */
export const ELEMENTS_MAX = 25_000;
/** Byte fields of at least this size are sent without being copied. */
const SHARED_SIZE_MIN = 4096;
const TWO_32 = 2 ** 32;
const VARINT_SIZE_MAX = 5;
const STRING_SIZE_MAX = 32_767;
const UUID_SIZE = 16;

/** Every read throws MalformedError if the message ends too early. */
export class MessageReader {
  readonly buffer: Buffer;
  position = 0;
  version = 0;
  isFlexible = false;
  elementsLeft = ELEMENTS_MAX;

  constructor(buffer: Buffer) {
    this.buffer = buffer;
  }

  get remaining(): number {
    return this.buffer.length - this.position;
  }

  /** Passes over `size` bytes, and returns their position. */
  skip(size: number): number {
    if (size < 0 || size > this.remaining)
      throw new MalformedError('a length exceeds the size of the message');
    this.position += size;
    return this.position - size;
  }

  /** Returns a view of the next `size` bytes. */
  take(size: number): Buffer {
    return this.buffer.subarray(this.skip(size), this.position);
  }

  unsignedVarint(): number {
    let value = 0;
    for (let i = 0; i < VARINT_SIZE_MAX; i++) {
      const byte = this.buffer[this.skip(1)]!;
      value += (byte & 127) * 128 ** i;
      if (byte < 128) return value;
    }
    throw new MalformedError('a number has too many bytes');
  }

  countElements(count: number): void {
    this.elementsLeft -= count;
    if (this.elementsLeft < 0)
      throw new MalformedError(`a request must have at most ${ELEMENTS_MAX} array elements`);
  }

  skipTaggedFields(): void {
    if (!this.isFlexible) return;
    const count = this.unsignedVarint();
    this.countElements(count);
    for (let i = 0; i < count; i++) {
      this.unsignedVarint();
      this.skip(this.unsignedVarint());
    }
  }
}

export class MessageWriter extends Writer {
  readonly version: number;
  isFlexible = false;
  /** The large fields, each with the position in `buffer` before which it belongs. */
  readonly #shared: { readonly at: number; readonly bytes: Buffer }[] = [];

  constructor(version: number) {
    super();
    this.version = version;
  }

  unsignedVarint(value: number): void {
    let rest = value;
    for (; rest >= 128; rest >>>= 7) this.u8((rest & 127) | 128);
    this.u8(rest);
  }

  endTaggedFields(): void {
    if (this.isFlexible) this.u8(0);
  }

  /** Appends bytes that must not change until the message is sent. */
  share(bytes: Buffer): void {
    if (bytes.length < SHARED_SIZE_MIN) this.raw(bytes);
    else this.#shared.push({ at: this.length, bytes });
  }

  get size(): number {
    return this.#shared.reduce((size, { bytes }) => size + bytes.length, this.length);
  }

  chunks(): Buffer[] {
    const chunks: Buffer[] = [];
    let start = 0;
    for (const { at, bytes } of this.#shared) {
      chunks.push(this.buffer.subarray(start, at), bytes);
      start = at;
    }
    if (start < this.length) chunks.push(this.buffer.subarray(start, this.length));
    return chunks;
  }
}

export interface Schema<T> {
  read(r: MessageReader): T;
  write(w: MessageWriter, value: T): void;
}

export type ValueOf<S> = S extends Schema<infer T> ? T : never;

export const int8: Schema<number> = {
  read: (r) => r.buffer.readInt8(r.skip(1)),
  write: (w, value) => w.u8(value & 0xff),
};

export const int16: Schema<number> = {
  read: (r) => r.buffer.readInt16BE(r.skip(2)),
  write: (w, value) => w.u16(value & 0xffff),
};

export const int32: Schema<number> = {
  read: (r) => r.buffer.readInt32BE(r.skip(4)),
  write: (w, value) => w.u32(value >>> 0),
};

/** A value beyond ±2^53 is rounded, so the reader must check the range. */
export const int64: Schema<number> = {
  read: (r) => int32.read(r) * TWO_32 + (int32.read(r) >>> 0),
  write(w, value) {
    int32.write(w, Math.floor(value / TWO_32));
    int32.write(w, value);
  },
};

export const boolean: Schema<boolean> = {
  read: (r) => int8.read(r) !== 0,
  write: (w, value) => w.u8(Number(value)),
};

/** A topic's id, in hexadecimal. */
export const uuid: Schema<string> = {
  read: (r) => r.take(UUID_SIZE).toString('hex'),
  write: (w, value) => w.raw(Buffer.from(value, 'hex')),
};

export const NO_UUID = '00'.repeat(UUID_SIZE);

/** A size or a count, which is negative for null. `fixed` is its type outside of the flexible encoding. */
function lengthOf(fixed: Schema<number>): Schema<number> {
  return {
    read: (r) => (r.isFlexible ? r.unsignedVarint() - 1 : fixed.read(r)),
    write: (w, value) => (w.isFlexible ? w.unsignedVarint(value + 1) : fixed.write(w, value)),
  };
}

const shortLength = lengthOf(int16);
const longLength = lengthOf(int32);

function readString(r: MessageReader, requiresUtf8: boolean): string | null {
  const size = shortLength.read(r);
  if (size < 0) return null;
  if (size > STRING_SIZE_MAX) throw new MalformedError(`a string must have at most ${STRING_SIZE_MAX} bytes`);
  const start = r.skip(size);
  if (requiresUtf8 && !isUtf8Range(r.buffer, start, r.position))
    throw new MalformedError('a string is not UTF-8');
  return r.buffer.toString('utf8', start, r.position);
}

export const nullableString: Schema<string | null> = {
  read: (r) => readString(r, true),
  write(w, value) {
    if (value === null) return shortLength.write(w, -1);
    if (!w.isFlexible) return w.str(value);
    const encoded = Buffer.from(value);
    shortLength.write(w, encoded.length);
    w.raw(encoded);
  },
};

/** Some clients send null for an empty string, array or byte field, so those types read null as empty. */
export const string: Schema<string> = {
  read: (r) => nullableString.read(r) ?? '',
  write: nullableString.write,
};

/**
 * A string that identifies nothing, and into which clients in C and Go can put any bytes. As in Kafka, invalid UTF-8
 * reads as U+FFFD. That can triple its size, so the reader must limit it before it stores or returns it.
 */
export const nullableText: Schema<string | null> = { ...nullableString, read: (r) => readString(r, false) };
export const text: Schema<string> = { ...string, read: (r) => nullableText.read(r) ?? '' };

/** Reading returns a view of the message. */
export const bytes: Schema<Buffer> = {
  read: (r) => r.take(Math.max(0, longLength.read(r))),
  write(w, value) {
    longLength.write(w, value.length);
    w.share(value);
  },
};

export const copiedBytes: Schema<Buffer> = { ...bytes, read: (r) => unpooled(bytes.read(r)) };

export const NO_BYTES: Buffer = Buffer.alloc(0);

export function nullableArray<T>(element: Schema<T>): Schema<readonly T[] | null> {
  return {
    read(r) {
      const count = longLength.read(r);
      if (count < 0) return null;
      r.countElements(count);
      const elements: T[] = [];
      for (let i = 0; i < count; i++) elements.push(element.read(r));
      return elements;
    },
    write(w, elements) {
      longLength.write(w, elements?.length ?? -1);
      for (const value of elements ?? []) element.write(w, value);
    },
  };
}

export function array<T>(element: Schema<T>): Schema<readonly T[]> {
  const { read, write } = nullableArray(element);
  return { read: (r) => read(r) ?? [], write };
}

/** A field that exists in the versions `first` to `last`. In other versions it reads as `absent`. */
export function inVersions<T>(first: number, last: number, field: Schema<T>, absent?: T): Schema<T> {
  return {
    read: (r) => (r.version >= first && r.version <= last ? field.read(r) : (absent as T)),
    write(w, value) {
      if (w.version >= first && w.version <= last) field.write(w, value);
    },
  };
}

export function since<T>(first: number, field: Schema<T>, absent?: T): Schema<T> {
  return inVersions(first, Infinity, field, absent);
}

export function until<T>(last: number, field: Schema<T>, absent?: T): Schema<T> {
  return inVersions(0, last, field, absent);
}

/** A field whose type changes in version `first`. */
export function changedIn<T>(first: number, earlier: Schema<T>, later: Schema<T>): Schema<T> {
  return {
    read: (r) => (r.version < first ? earlier : later).read(r),
    write: (w, value) => (w.version < first ? earlier : later).write(w, value),
  };
}

/** A field that the writer may omit, because sidelog always sends the same value or ignores it. */
export function preset<T>(field: Schema<T>, usual: NoInfer<T>): Schema<T | undefined> {
  return { read: field.read, write: (w, value) => field.write(w, value === undefined ? usual : value) };
}

type Fields = Readonly<Record<string, Schema<unknown>>>;
type PresetKeys<F extends Fields> = { [K in keyof F]: undefined extends ValueOf<F[K]> ? K : never }[keyof F];
type StructOf<F extends Fields> = { [K in Exclude<keyof F, PresetKeys<F>>]: ValueOf<F[K]> } & {
  [K in PresetKeys<F>]?: ValueOf<F[K]>;
};

export function struct<F extends Fields>(fields: F): Schema<StructOf<F>> {
  const table = Object.entries(fields).map(([key, field]) => ({ key, field }));
  return {
    read(r) {
      const values: Record<string, unknown> = {};
      for (const { key, field } of table) values[key] = field.read(r);
      r.skipTaggedFields();
      return values as StructOf<F>;
    },
    write(w, values) {
      for (const { key, field } of table) field.write(w, (values as Record<string, unknown>)[key]);
      w.endTaggedFields();
    },
  };
}

/** Quotas delay a response instead of asking the client to pause. */
export const throttleTime = preset(int32, 0);
/** The value −1 tells clients that there are no leader epochs, so they do not check for truncation. */
export const leaderEpoch = preset(int32, -1);
/** The lowest int32 means that the authorized operations are unknown. */
export const authorizedOperations = preset(int32, -(2 ** 31));

export type Topics<Partition> = readonly { name: string; partitions: readonly Partition[] }[];

/** The list of topics, each with a list of partitions, that most requests and responses have. */
export function topicsOf<Partition>(partition: Schema<Partition>): Schema<Topics<Partition>> {
  return array(struct({ name: string, partitions: array(partition) }));
}

/** A topic's name, or its id. */
export type TopicRef = string | { readonly id: string };

/** Returns the fields by which a client recognizes its topic in a response. */
export function asGiven(ref: TopicRef): { name: string | null; id: string } {
  return typeof ref === 'string' ? { name: ref, id: NO_UUID } : { name: null, id: ref.id };
}

/** A struct that has both a topic's name and its id, of which a client sets one. */
export function topicRef(both: Schema<{ name: string | null; id: string }>): Schema<TopicRef> {
  return {
    read(r) {
      const { name, id } = both.read(r);
      return name || id === NO_UUID ? (name ?? '') : { id };
    },
    write: (w, ref) => both.write(w, asGiven(ref)),
  };
}

export function encodeMessage<T>(schema: Schema<T>, value: NoInfer<T>): Buffer {
  const w = new MessageWriter(0);
  schema.write(w, value);
  return Buffer.concat(w.chunks());
}

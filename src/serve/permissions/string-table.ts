// Maps strings to lists of strings, stored outside the JavaScript heap. A large policy or token file is in
// memory twice during a reload. As objects it would take five times its size, and the heap may be small.

const BUCKETS = 2 ** 16;
/**
 * The size of an entry's header: the position of the previous entry in its bucket, the key size and the value
 * size. The key and the value follow in UTF-8.
 */
const HEAD_SIZE = 12;
const NONE = -1;

export class StringTable {
  /** The number of entries. Each value of a key counts as one. */
  size = 0;
  /** The position of the newest entry in each bucket. */
  readonly #newest = new Int32Array(BUCKETS).fill(NONE);
  #bytes = Buffer.allocUnsafeSlow(4096);
  #end = 0;

  add(key: string, value: string): void {
    const at = this.#end;
    // A UTF-16 code unit takes at most three bytes.
    const endMax = at + HEAD_SIZE + 3 * (key.length + value.length);
    if (endMax > this.#bytes.length) this.#bytes = Buffer.concat([this.#bytes], 2 * endMax);
    const bytes = this.#bytes;
    const keySize = bytes.write(key, at + HEAD_SIZE);
    const valueSize = bytes.write(value, at + HEAD_SIZE + keySize);
    const bucket = bucketOf(key);
    bytes.writeInt32LE(this.#newest[bucket]!, at);
    bytes.writeInt32LE(keySize, at + 4);
    bytes.writeInt32LE(valueSize, at + 8);
    this.#newest[bucket] = at;
    this.#end = at + HEAD_SIZE + keySize + valueSize;
    this.size++;
  }

  /** The values of a key, the newest first. */
  *valuesOf(key: string): Generator<string> {
    const bytes = this.#bytes;
    for (let at = this.#newest[bucketOf(key)]!; at !== NONE; at = bytes.readInt32LE(at)) {
      const keyEnd = at + HEAD_SIZE + bytes.readInt32LE(at + 4);
      if (bytes.toString('utf8', at + HEAD_SIZE, keyEnd) !== key) continue;
      yield bytes.toString('utf8', keyEnd, keyEnd + bytes.readInt32LE(at + 8));
    }
  }

  has(key: string): boolean {
    return this.valuesOf(key).next().done !== true;
  }
}

/** FNV-1a, folded to 16 bits. */
function bucketOf(key: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  return (hash ^ (hash >>> 16)) & (BUCKETS - 1);
}

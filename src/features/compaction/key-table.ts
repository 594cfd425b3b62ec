// A hash table from keys to their latest record, in a fixed amount of memory outside the JavaScript heap. It stores
// and compares whole keys, so a hash collision cannot make a record look superseded.
//
// An entry is four words, followed by its key, which is padded to a whole word:
//
//   u32 hash  u32 size  u32 offset_low  u16 offset_high  u16 key_length

const HEAD_WORDS = 4;
const HEAD_SIZE = 4 * HEAD_WORDS;
const SLOTS_MIN = 16;
const LOAD_MAX = 0.75;
const WORD_END = 2 ** 32;

/** A record's key, as a range of a buffer. */
export interface KeyRange {
  readonly buffer: Buffer;
  readonly keyStart: number;
  readonly keyEnd: number;
}

export class KeyTable {
  readonly #limitBytes: number;
  readonly #bytes: Buffer;
  readonly #words: Uint32Array;
  /** Each slot has the position of an entry in words, plus one, or 0 if the slot is free. */
  #slots = new Uint32Array(SLOTS_MIN);
  #usedWords = 0;
  #touchedWords = 0;
  #count = 0;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
    // The system provides the pages only when they are first written.
    this.#bytes = Buffer.allocUnsafeSlow(limitBytes);
    this.#words = new Uint32Array(this.#bytes.buffer, 0, limitBytes >>> 2);
  }

  /** Returns a limit that is enough for all keys of `records` records whose total size is `bytes`. */
  static sizeFor(records: number, bytes: number): number {
    return bytes + records * (HEAD_SIZE + 16) + 8 * SLOTS_MIN;
  }

  get memoryBytes(): number {
    return 4 * this.#touchedWords + this.#slots.byteLength;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  get isHalfEmpty(): boolean {
    return 2 * 4 * this.#usedWords + this.#slots.byteLength <= this.#limitBytes;
  }

  has(hash: number, key: KeyRange): boolean {
    return this.#slots[this.#slotOf(hash, key)] !== 0;
  }

  /** Returns false, and changes nothing, if the key is new and the table is full. `offset` must be below 2^48. */
  set(hash: number, key: KeyRange, offset: number, size: number): boolean {
    let entry = this.#slots[this.#slotOf(hash, key)]! - 1;
    if (entry < 0) entry = this.#add(hash, key);
    if (entry < 0) return false;
    const words = this.#words;
    words[entry + 1] = size;
    words[entry + 2] = offset;
    words[entry + 3] = (Math.floor(offset / WORD_END) << 16) | (key.keyEnd - key.keyStart);
    return true;
  }

  visitAll(visit: (offset: number, size: number) => void): void {
    const words = this.#words;
    for (let entry = 0; entry < this.#usedWords; entry += this.#wordsOf(entry)) {
      visit((words[entry + 3]! >>> 16) * WORD_END + words[entry + 2]!, words[entry + 1]!);
    }
  }

  /** Removes the entries whose hash is `hashEnd` or more. */
  keepBelow(hashEnd: number): void {
    const words = this.#words;
    const end = this.#usedWords;
    this.#usedWords = 0;
    this.#count = 0;
    for (let entry = 0; entry < end;) {
      const next = entry + this.#wordsOf(entry);
      if (words[entry]! < hashEnd) {
        for (let at = entry; at < next; at++) words[this.#usedWords++] = words[at]!;
        this.#count++;
      }
      entry = next;
    }
    this.#slots.fill(0);
    this.#linkAll();
  }

  clear(): void {
    this.#usedWords = 0;
    this.#count = 0;
    this.#slots.fill(0);
  }

  /** Returns the slot that has the key, or else the free slot at which the search ended. */
  #slotOf(hash: number, key: KeyRange): number {
    const slots = this.#slots;
    const mask = slots.length - 1;
    let slot = hash & mask;
    while (slots[slot] !== 0 && !this.#matches(slots[slot]! - 1, hash, key)) slot = (slot + 1) & mask;
    return slot;
  }

  #matches(entry: number, hash: number, { buffer, keyStart, keyEnd }: KeyRange): boolean {
    const words = this.#words;
    if (words[entry] !== hash || (words[entry + 3]! & 0xffff) !== keyEnd - keyStart) return false;
    const bytes = this.#bytes;
    const shift = 4 * entry + HEAD_SIZE - keyStart;
    for (let at = keyStart; at < keyEnd; at++) if (bytes[at + shift] !== buffer[at]) return false;
    return true;
  }

  /** Returns the position of the new entry, or -1 if the table has no room for it. */
  #add(hash: number, { buffer, keyStart, keyEnd }: KeyRange): number {
    const entry = this.#usedWords;
    const end = entry + HEAD_WORDS + ((keyEnd - keyStart + 3) >>> 2);
    const mustGrow = this.#count >= this.#slots.length * LOAD_MAX;
    const slotBytes = this.#slots.byteLength * (mustGrow ? 2 : 1);
    if (4 * end + slotBytes > this.#limitBytes) return -1;
    if (mustGrow) {
      this.#slots = new Uint32Array(this.#slots.length * 2);
      this.#linkAll();
    }
    const bytes = this.#bytes;
    const shift = 4 * entry + HEAD_SIZE - keyStart;
    for (let at = keyStart; at < keyEnd; at++) bytes[at + shift] = buffer[at]!;
    this.#words[entry] = hash;
    this.#usedWords = end;
    this.#touchedWords = Math.max(this.#touchedWords, end);
    this.#count++;
    this.#link(entry);
    return entry;
  }

  #linkAll(): void {
    for (let entry = 0; entry < this.#usedWords; entry += this.#wordsOf(entry)) this.#link(entry);
  }

  #link(entry: number): void {
    const slots = this.#slots;
    const mask = slots.length - 1;
    let slot = this.#words[entry]! & mask;
    while (slots[slot] !== 0) slot = (slot + 1) & mask;
    slots[slot] = entry + 1;
  }

  #wordsOf(entry: number): number {
    return HEAD_WORDS + (((this.#words[entry + 3]! & 0xffff) + 3) >>> 2);
  }
}

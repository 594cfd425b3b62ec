// Gathers parts into packs or runs of a bounded size, so that memory does not grow with a backlog.
import type { LoadedPart, Part } from '../format/contents.ts';
import type { LogReader } from '../local/log-reader.ts';

/** An object is full when less than 1/ROOM_SHARE_MIN of its maximum size is free. */
const ROOM_SHARE_MIN = 16;

export interface Gathered {
  readonly parts: readonly Part[];
  readonly buffers: readonly Buffer[];
}

export class ObjectBuilder {
  readonly #sizeMax: number;
  readonly #onFull: (gathered: Gathered) => Promise<void>;
  #loaded: LoadedPart[] = [];
  #size = 0;

  /**
   * `onFull` is called only when more data follows, so the caller must always `take` the last object itself.
   */
  constructor(sizeMax: number, onFull: (gathered: Gathered) => Promise<void>) {
    this.#sizeMax = sizeMax;
    this.#onFull = onFull;
  }

  async add(loaded: LoadedPart): Promise<void> {
    await this.#makeRoom();
    this.#push(loaded);
  }

  /** Adds the entries after `afterIndex`, up to and including `toIndex`. Rejects with LocalReadError. */
  async addEntries(reader: LogReader, afterIndex: number, toIndex: number): Promise<void> {
    for (let index = afterIndex; index < toIndex;) {
      await this.#makeRoom();
      const loaded = await reader.readOrSkip(index, toIndex, this.#sizeMax - this.#size);
      this.#push(loaded);
      index = loaded.part.to.index;
    }
  }

  take(): Gathered {
    const loaded = this.#loaded;
    this.#loaded = [];
    this.#size = 0;
    return { parts: loaded.map(({ part }) => part), buffers: loaded.map(({ bytes }) => bytes) };
  }

  #push(loaded: LoadedPart): void {
    this.#loaded.push(loaded);
    this.#size += loaded.bytes.length;
  }

  async #makeRoom(): Promise<void> {
    if ((this.#sizeMax - this.#size) * ROOM_SHARE_MIN < this.#sizeMax) await this.#onFull(this.take());
  }
}

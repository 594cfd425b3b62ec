// The note file, `bucket.json`. It records which bucket a data directory belongs to, and the state needed to
// decide whether the directory was that bucket's last writer.
import { type Disk, readWholeFile, replaceFile } from '../../../index/disk.ts';
import { BUCKET_NOTE } from '../../../node/bucket-note.ts';
import { count, either, id, listOf, oneOf, parseJson, record, text } from '../../../wire/json-shapes.ts';
import { BucketError } from '../errors.ts';

const FORMAT = 1;
const FILE_SIZE_MAX = 64 * 1024;

interface BucketNote {
  readonly url: string;
  /**
   * The ids of the bucket owners whose uploads this directory contains: its own most recent ids, and that of
   * the last uploader that it found in the bucket.
   */
  readonly authors: readonly string[];
  /** The directory contains every log creation, removal and settings change up to this pack number. */
  readonly changedAt: number;
  /** True after the first complete upload. From then on, an empty bucket is an error. */
  readonly isShipped: boolean;
  /**
   * True once the bucket records that acks do not wait for uploads. The node may then start while the bucket
   * is unreachable.
   */
  readonly mayStartAlone: boolean;
  /** The number of an upload (pack) as of which this directory owned the bucket. Absent in release 0.4. */
  readonly ownedAt?: number;
}

const flag = oneOf(true, false);
const NOTE = record({
  format: oneOf(FORMAT),
  url: text,
  authors: listOf(id),
  changedAt: count,
  isShipped: flag,
  mayStartAlone: flag,
  ownedAt: either(oneOf(undefined), count),
});

export class NoteFile {
  /** Null if the directory has no `bucket.json` yet. */
  current: BucketNote | null;
  readonly #disk: Disk;
  readonly #url: string;
  #updating: Promise<unknown> = Promise.resolve();

  private constructor(disk: Disk, url: string, current: BucketNote | null) {
    this.#disk = disk;
    this.#url = url;
    this.current = current;
  }

  /** Rejects with BucketError or DiskError. */
  static async read(disk: Disk, url: string): Promise<NoteFile> {
    if (!(await disk.exists(BUCKET_NOTE))) return new NoteFile(disk, url, null);
    const note = parseJson(await readWholeFile(disk, BUCKET_NOTE, FILE_SIZE_MAX));
    if (NOTE(note)) return new NoteFile(disk, url, note as BucketNote);
    throw new BucketError(`${BUCKET_NOTE} is damaged, or of a newer sidelog: start with an empty --data-dir`);
  }

  /** Rejects with DiskError. */
  update(fields: Partial<Omit<BucketNote, 'url'>>): Promise<void> {
    const updated = this.#updating.then(() => this.#write(fields));
    this.#updating = updated.catch(() => {});
    return updated;
  }

  /** Resolves when no update is in progress. */
  async settled(): Promise<void> {
    await this.#updating;
  }

  async #write(fields: Partial<BucketNote>): Promise<void> {
    const blank = { url: this.#url, authors: [], changedAt: 0, isShipped: false, mayStartAlone: false };
    const note = { format: FORMAT, ...(this.current ?? blank), ...fields };
    await replaceFile(this.#disk, BUCKET_NOTE, Buffer.from(`${JSON.stringify(note)}\n`));
    this.current = note;
  }
}

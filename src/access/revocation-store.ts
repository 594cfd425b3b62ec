// Keeps the known revocations in the data directory, so that they survive a restart even if the file or the node that
// they came from is gone.
import { type Disk, DiskError, readWholeFile, replaceFile } from '../index/disk.ts';
import type { Logger } from '../text/logger.ts';
import { decodeRevocations, encodeRevocations, REVOCATIONS_MAX, type Revocations } from './revocations.ts';

const PATH = 'revocations.txt';
const FILE_SIZE_MAX = 32 * 1024 * 1024;
const RETRY_MS = 1_000;

export class RevocationStore {
  readonly #revocations: Revocations;
  readonly #disk: Disk;
  readonly #logger: Logger;
  #storedVersion = 0;
  #writing: Promise<void> | null = null;
  #retryAtMs = -Infinity;
  #isFailing = false;
  #hasReportedLimit = false;
  #isClosed = false;

  private constructor(revocations: Revocations, disk: Disk, logger: Logger) {
    this.#revocations = revocations;
    this.#disk = disk;
    this.#logger = logger;
  }

  /** Adds the stored entries to `revocations`, and writes nothing. Rejects with DiskError. */
  static async open(revocations: Revocations, disk: Disk, logger: Logger): Promise<RevocationStore> {
    const store = new RevocationStore(revocations, disk, logger);
    if (!(await disk.exists(PATH))) return store;
    const text = (await readWholeFile(disk, PATH, FILE_SIZE_MAX)).toString('latin1');
    const stored = decodeRevocations(text);
    const isIntact = encodeRevocations(stored) === text;
    if (!isIntact) logger.log('warn', 'metadata file is corrupt', { path: PATH });
    revocations.add(stored);
    if (isIntact && revocations.version === stored.length) store.#storedVersion = revocations.version;
    return store;
  }

  tick(nowMs: number): void {
    if (this.#isClosed || this.#writing !== null || this.#storedVersion === this.#revocations.version) return;
    if (this.#isFailing && nowMs < this.#retryAtMs) return;
    this.#retryAtMs = nowMs + RETRY_MS;
    void this.flush();
  }

  /** Resolves when all entries are on disk, or the failure is logged. */
  async flush(): Promise<void> {
    while (this.#writing !== null) await this.#writing;
    if (this.#storedVersion === this.#revocations.version) return;
    this.#writing = this.#write().finally(() => {
      this.#writing = null;
    });
    await this.#writing;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.flush();
  }

  async #write(): Promise<void> {
    if (this.#revocations.droppedCount > 0 && !this.#hasReportedLimit) {
      this.#hasReportedLimit = true;
      this.#logger.log('warn', 'too many revocations', { limit: REVOCATIONS_MAX });
    }
    const { entries, version } = this.#revocations.after(0);
    try {
      await replaceFile(this.#disk, PATH, Buffer.from(encodeRevocations(entries)));
      this.#storedVersion = version;
      this.#isFailing = false;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (!this.#isFailing) this.#logger.log('warn', 'revocations not stored', { reason: error.message });
      this.#isFailing = true;
    }
  }
}

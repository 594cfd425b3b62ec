// The logs of a data directory, listed once for a command that examines many of them.
import type { Disk } from '../../index/disk.ts';
import { type FoundLog, LogFiles } from '../logs/files.ts';

/** Each list is read on first use. Its user must call `forget` after it has changed a folder's name or a log.json. */
export class LogListing {
  readonly #files: LogFiles;
  #logs: readonly FoundLog[] | null = null;
  #trash: readonly FoundLog[] | null = null;

  constructor(disk: Disk) {
    this.#files = new LogFiles(disk);
  }

  /** Rejects with DiskError. */
  async logs(): Promise<readonly FoundLog[]> {
    this.#logs ??= await this.#files.look();
    return this.#logs;
  }

  /** Rejects with DiskError. */
  async trash(): Promise<readonly FoundLog[]> {
    this.#trash ??= await this.#files.findTrash();
    return this.#trash;
  }

  forget(): void {
    this.#logs = null;
    this.#trash = null;
  }
}

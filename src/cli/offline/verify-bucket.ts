// Gives `verify --accept-loss` access to the bucket of a data directory. Loaded only if the directory has one.
import { BucketError } from '../../features/bucket/errors.ts';
import { NoteFile } from '../../features/bucket/local/note.ts';
import { type BucketRepair, repairBeforeLoss } from '../../features/bucket/repair/before-loss.ts';
import { BucketCopy } from '../../features/bucket/repair/bucket-copy.ts';
import { Traffic } from '../../features/bucket/requests.ts';
import { type Disk, DiskError } from '../../index/disk.ts';
import type { FoundLog } from '../../node/logs/files.ts';
import type { OfflineOptions } from '../../node/offline.ts';
import { type OffsiteCopy, OffsiteUnavailableError } from '../../replica/offsite.ts';
import { type ClosableStore, storePorts } from '../../wiring/bucket.ts';
import { openCommandStore } from '../bucket/open-store.ts';
import { CliError } from '../command.ts';

/** Opens the store at the first read, so that a directory without damaged entries needs no credentials. */
export class DirectoryBucket implements OffsiteCopy {
  readonly #disk: Disk;
  #copy: Promise<BucketCopy> | null = null;
  #store: ClosableStore | null = null;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  repair(found: FoundLog, options: OfflineOptions): Promise<BucketRepair> {
    return repairBeforeLoss(found, options, this);
  }

  async read(uid: string, firstIndex: number, lastIndex: number, bytesMax: number): Promise<Buffer> {
    this.#copy ??= this.#open();
    return (await this.#copy).read(uid, firstIndex, lastIndex, bytesMax);
  }

  close(): void {
    this.#store?.close();
  }

  async #open(): Promise<BucketCopy> {
    try {
      this.#store = await openCommandStore((await NoteFile.read(this.#disk, '')).current!.url);
    } catch (error) {
      if (!(error instanceof CliError || error instanceof BucketError || error instanceof DiskError))
        throw error;
      throw new OffsiteUnavailableError(error.message, { cause: error });
    }
    return new BucketCopy(new Traffic(storePorts(this.#store, () => {})), this.#disk);
  }
}

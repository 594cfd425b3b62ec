// Measures the raw disk, without sidelog: sync latency, and the throughput of large synced writes.
import { randomBytes } from 'node:crypto';
import { closeSync, fdatasync, openSync, statfsSync, unlinkSync, write } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { blockSizeOf } from '../../segment/disk/node-disk-space.ts';
import { type Latency, type Limits, Meter, oneAtATime } from './meter.ts';

const SMALL_SIZE = 200;
const LARGE_SIZE = 1024 * 1024;
/** The file takes at most this share of the free space. */
const FREE_SHARE = 0.02;
/** The magic numbers of tmpfs and ramfs (statfs(2)). */
const MEMORY_FILE_SYSTEMS = [0x0102_1994, 0x8584_58f6];

const writeAt = promisify(write);
const sync = promisify(fdatasync);

export interface DiskStats {
  readonly dir: string;
  /** True if the directory is on an in-memory file system, where a sync persists nothing. */
  readonly inMemory: boolean;
  readonly sync: Latency;
  readonly writeBytesPerSecond: number;
}

/** Rejects with the error of the file system. */
export async function measureDisk(dir: string, limits: Limits): Promise<DiskStats> {
  const stats = statfsSync(dir);
  const bytesMax = Math.min(limits.bytesMax, stats.bavail * blockSizeOf(stats) * FREE_SHARE);
  const path = join(dir, `.sidelog-bench-${randomBytes(8).toString('hex')}`);
  const fd = openSync(path, 'wx', 0o600);
  try {
    // An unlinked file disappears with this process, however the process exits.
    unlinkSync(path);
    const writeBytesPerSecond = await writeLarge(fd, { ...limits, bytesMax });
    const inMemory = MEMORY_FILE_SYSTEMS.includes(stats.type);
    return { dir, inMemory, sync: await writeSmall(fd, limits), writeBytesPerSecond };
  } finally {
    closeSync(fd);
  }
}

async function writeLarge(fd: number, limits: Limits): Promise<number> {
  // The data is random because some file systems compress it.
  const bytes = randomBytes(LARGE_SIZE);
  const meter = new Meter(limits);
  while (meter.isRunning) {
    const { bytesWritten } = await writeAt(fd, bytes);
    await sync(fd);
    meter.add(1, bytesWritten);
  }
  return meter.throughput().bytesPerSecond;
}

/**
 * Measures small synced writes into already allocated blocks, which is how the server writes small appends.
 */
function writeSmall(fd: number, limits: Limits): Promise<Latency> {
  const bytes = randomBytes(SMALL_SIZE);
  let position = 0;
  return oneAtATime(limits, SMALL_SIZE, async () => {
    await writeAt(fd, bytes, 0, SMALL_SIZE, position);
    await sync(fd);
    position = (position + SMALL_SIZE) % (LARGE_SIZE - SMALL_SIZE);
  });
}

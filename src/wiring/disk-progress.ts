// The disk progress of all nodes in one process. A pool or a standby replaces its node, so its shutdown cannot watch
// a single node to tell a stalled disk from a process that is only short of CPU time.
import { readdir, rmdir, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { DiskHealth } from '../node/disk/disk-health.ts';
import type { DiskActivity } from './within.ts';

export class DiskProgress implements DiskActivity {
  /** The health of the newest node in each data directory. */
  readonly #nodes = new Map<string, DiskHealth>();
  /** The operations of former nodes, and those of `removeDirectory`. */
  #otherCount = 0;

  get finishedCount(): number {
    return [...this.#nodes.values()].reduce(
      (sum, { finishedCount }) => sum + finishedCount,
      this.#otherCount,
    );
  }

  get blockedMs(): number {
    return Math.max(0, ...[...this.#nodes.values()].map(({ blockedMs }) => blockedMs));
  }

  watch(dataDir: string, health: DiskHealth): void {
    this.#forget(dataDir);
    this.#nodes.set(dataDir, health);
  }

  /** Deletes the directory of a stopped node. Files that cannot be deleted now are deleted at the next startup. */
  async removeDirectory(dataDir: string): Promise<void> {
    this.#forget(dataDir);
    await this.#removeTree(dataDir).catch(() => undefined);
  }

  #forget(dataDir: string): void {
    this.#otherCount += this.#nodes.get(dataDir)?.finishedCount ?? 0;
    this.#nodes.delete(dataDir);
  }

  /** Unlike a recursive `rm`, this shows its progress. */
  async #removeTree(directory: string): Promise<void> {
    const entries = await readdir(directory, { withFileTypes: true });
    await Promise.allSettled(
      entries.map(async (entry) => {
        const path = join(directory, entry.name);
        await (entry.isDirectory() ? this.#removeTree(path) : unlink(path));
        this.#otherCount++;
      }),
    );
    await rmdir(directory);
  }
}

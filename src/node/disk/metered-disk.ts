// A disk that measures, for metrics: how long syncs take, and how many bytes are read and written. It also reports
// each operation to disk-health.ts. It changes nothing else.
import type { Disk, DiskFile, DiskSpace, Mapping } from '../../index/disk.ts';
import type { Counters } from '../../replica/counters.ts';
import type { Clock } from '../time/clock.ts';
import type { DiskHealth } from './disk-health.ts';

export class MeteredDisk implements Disk {
  readonly mapBackend: 'mmap' | 'heap';
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #counters: Counters;
  readonly #health: DiskHealth;

  constructor(disk: Disk, clock: Clock, counters: Counters, health: DiskHealth) {
    this.mapBackend = disk.mapBackend;
    this.#disk = disk;
    this.#clock = clock;
    this.#counters = counters;
    this.#health = health;
  }

  get crowded(): boolean {
    return this.#disk.crowded;
  }

  async open(path: string, mode: 'read' | 'write' | 'create'): Promise<DiskFile> {
    const file = await this.#health.watch('open', path, this.#disk.open(path, mode));
    return new MeteredFile(file, this.#clock, this.#counters, this.#health);
  }

  list(path: string): Promise<string[]> {
    return this.#health.watch('list', path, this.#disk.list(path));
  }

  exists(path: string): Promise<boolean> {
    return this.#health.watch('exists', path, this.#disk.exists(path));
  }

  makeDirectory(path: string): Promise<void> {
    return this.#health.watch('makeDirectory', path, this.#disk.makeDirectory(path));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#health.watch('rename', from, this.#disk.rename(from, to));
  }

  unlink(path: string): Promise<void> {
    return this.#health.watch('unlink', path, this.#disk.unlink(path));
  }

  /** It consists of many operations, so its duration says little about the disk. */
  removeTree(path: string): Promise<void> {
    return this.#disk.removeTree(path);
  }

  syncDirectory(path: string): Promise<void> {
    return this.#health.watch('syncDirectory', path, this.#disk.syncDirectory(path));
  }

  space(): Promise<DiskSpace> {
    return this.#health.watch('space', '', this.#disk.space());
  }
}

class MeteredFile implements DiskFile {
  readonly path: string;
  readonly #file: DiskFile;
  readonly #clock: Clock;
  readonly #counters: Counters;
  readonly #health: DiskHealth;

  constructor(file: DiskFile, clock: Clock, counters: Counters, health: DiskHealth) {
    this.path = file.path;
    this.#file = file;
    this.#clock = clock;
    this.#counters = counters;
    this.#health = health;
  }

  read(target: Buffer, offset: number, length: number, position: number): Promise<number> {
    this.#counters.diskBytesRead += length;
    return this.#health.watch('read', this.path, this.#file.read(target, offset, length, position));
  }

  write(source: Buffer, offset: number, length: number, position: number): Promise<void> {
    this.#counters.diskBytesWritten += length;
    return this.#health.watch('write', this.path, this.#file.write(source, offset, length, position));
  }

  writeNow(source: Buffer, offset: number, length: number, position: number): void {
    this.#counters.diskBytesWritten += length;
    try {
      this.#file.writeNow(source, offset, length, position);
    } catch (error) {
      this.#health.noteError(error);
      throw error;
    }
  }

  async sync(): Promise<void> {
    const began = this.#clock.monotonicMs();
    await this.#health.watch('sync', this.path, this.#file.sync());
    this.#counters.syncLatency.observe(this.#clock.monotonicMs() - began, 1);
  }

  truncate(size: number): Promise<void> {
    return this.#health.watch('truncate', this.path, this.#file.truncate(size));
  }

  size(): Promise<number> {
    return this.#file.size();
  }

  map(position: number, length: number): Mapping {
    return this.#file.map(position, length);
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}

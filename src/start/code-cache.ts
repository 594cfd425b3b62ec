// Compiles the program for a server, with a V8 code cache that includes the functions that a server runs at
// startup. Node writes its own compile cache before any function has run, so that one only saves the first scan.
//
// The file has a CRC-32 of the source, the identity of Node's executable and the cached data, followed by that data. V8
// itself compares only its version number and the length of the source, and can crash on damaged data or on the data of
// another build. The checksum also detects an unfinished write.
//
// Invariant: the cache cannot crash two starts in a row. A marker file exists while a process serializes the cache, or
// has only just loaded it. A process that finds the marker runs without the cache. A read-only file system can have no
// marker, so only the checksum protects a cache there.
import fs from 'node:fs';
import { join } from 'node:path';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';

/** By then, a server has usually started and handled its first requests. */
const WRITE_AFTER_MS = 3000;
/** A crash within this time after loading the cache is attributed to it. */
const TRIAL_MS = 10_000;
const FILE_MODE = 0o644;
const CHECKSUM_SIZE = 4;
/** The expected layout of V8's header, which `withFlagsOf` verifies. All tested versions have at least this size. */
const HEADER = { size: 24, flagsHashAt: 12, flagsHashEnd: 16 } as const;
/** The wrapper turns the `#!` line into a comment, so line numbers do not change. */
const WRAPPER_START = '(function (exports, require, module, __filename) {//';
const WRAPPER_END = '\n})';

type ModuleFunction = (exports: unknown, require: unknown, module: unknown, filename: string) => void;

interface CacheFile {
  readonly path: string;
  readonly marker: string;
  /** The initial value of the file's checksum. */
  readonly seed: number;
}

/**
 * Returns null if the program must run without the cache. Replaces a missing, stale or damaged cache later. Only this
 * user and root may control `folder`.
 */
export function compileWithCache(filename: string, folder: string): ModuleFunction | null {
  const path = join(folder, `server-${process.version}-${process.arch}`);
  const marker = `${path}.in-use`;
  if (fs.existsSync(marker)) {
    // The marker may belong to a server that is starting now. That server removes it before this trial ends.
    removeAfterTrial(marker, [path, marker]);
    return null;
  }
  const source = readWrapped(filename);
  const cache = { path, marker, seed: crc32(executableIdentity(), crc32(source)) };
  const cachedData = readCache(cache);
  const marking = cachedData === undefined ? null : createMarker(marker);
  if (marking === 'failed') return null;
  // The build escapes every character beyond ASCII.
  const script = new Script(source.toString('latin1'), { filename, cachedData });
  if (cachedData !== undefined && !script.cachedDataRejected) {
    if (marking === 'created') removeAfterTrial(marker, [marker]);
  } else {
    if (marking === 'created') fs.rmSync(marker);
    writeCacheLater(script, cache);
  }
  return script.runInThisContext();
}

/**
 * Distinguishes builds of one Node version, such as the official one and a distribution's. It omits the inode, which
 * differs between the build of an image and its containers.
 */
function executableIdentity(): string {
  const { size, mtimeMs } = fs.statSync(process.execPath);
  return JSON.stringify([process.execPath, size, Math.floor(mtimeMs / 1000), process.versions]);
}

/** Reads the file directly into its wrapper, because another copy would take a few percent of the startup time. */
function readWrapped(filename: string): Buffer {
  const file = fs.openSync(filename, 'r');
  const { size } = fs.fstatSync(file);
  const source = Buffer.allocUnsafe(WRAPPER_START.length + size + WRAPPER_END.length);
  let end = source.write(WRAPPER_START);
  for (let count = -1; count !== 0; end += count) count = fs.readSync(file, source.subarray(end));
  fs.closeSync(file);
  return source.subarray(0, end + source.write(WRAPPER_END, end));
}

function readCache({ path, seed }: CacheFile): Buffer | undefined {
  try {
    // The file may be from a time when others could write to the directory.
    const stats = fs.lstatSync(path);
    const isOwn = stats.uid === process.geteuid!() || stats.uid === 0;
    if (!stats.isFile() || !isOwn || (stats.mode & 0o777 & ~FILE_MODE) !== 0) return undefined;
    const file = fs.readFileSync(path);
    const data = file.subarray(CHECKSUM_SIZE);
    return file.readUInt32BE(0) === crc32(data, seed) ? data : undefined;
  } catch {
    return undefined;
  }
}

function createMarker(marker: string): 'created' | 'read-only' | 'failed' {
  try {
    fs.closeSync(fs.openSync(marker, 'wx', FILE_MODE));
    return 'created';
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EROFS' ? 'read-only' : 'failed';
  }
}

/** Removes the files in order once this process has proved that it works, provided that the marker still exists. */
function removeAfterTrial(marker: string, paths: readonly string[]): void {
  afterDelayOrCleanExit(
    TRIAL_MS,
    async () => {
      await fs.promises.access(marker);
      for (const path of paths) await fs.promises.rm(path, { force: true });
    },
    () => {
      fs.accessSync(marker);
      for (const path of paths) fs.rmSync(path, { force: true });
    },
  );
}

function writeCacheLater(script: Script, { path, marker, seed }: CacheFile): void {
  const atLoad = emptyScriptData();
  const serialize = (): Buffer => {
    const data = withFlagsOf(atLoad, script.createCachedData());
    const file = Buffer.concat([Buffer.alloc(CHECKSUM_SIZE), data]);
    file.writeUInt32BE(crc32(data, seed));
    return file;
  };
  const options = { flag: 'wx', mode: FILE_MODE };
  let hasMarker = false;
  const writeInBackground = async (): Promise<void> => {
    await fs.promises.writeFile(marker, '', options);
    hasMarker = true;
    try {
      await fs.promises.rm(path, { force: true });
      await fs.promises.writeFile(path, serialize(), options);
    } finally {
      await fs.promises.rm(marker);
      hasMarker = false;
    }
  };
  afterDelayOrCleanExit(WRITE_AFTER_MS, writeInBackground, () => {
    if (!hasMarker) fs.writeFileSync(marker, '', options);
    try {
      fs.rmSync(path, { force: true });
      fs.writeFileSync(path, serialize(), options);
    } finally {
      fs.rmSync(marker);
    }
  });
}

/**
 * Runs `inBackground` after the delay, so that a stalled home directory cannot block a running server. If the process
 * exits successfully before that has finished, it runs `atExit`. A failure of either only makes a later start slower.
 */
function afterDelayOrCleanExit(delayMs: number, inBackground: () => Promise<void>, atExit: () => void): void {
  const onExit = (exitCode: number): void => {
    try {
      if (exitCode === 0) atExit();
    } catch {
      // The exit code must not depend on the cache.
    }
  };
  const finish = (): void => void process.off('exit', onExit);
  process.on('exit', onExit);
  setTimeout(() => inBackground().then(finish, finish), delayMs).unref();
}

/** Returns cached data whose header describes V8's current flags. */
function emptyScriptData(): Buffer {
  return new Script('').createCachedData();
}

/**
 * V8 accepts a cache only under the flags whose hash its header has. A server changes some flags after it has been
 * loaded, but only those of the optimizer and the garbage collector, and the cache holds only bytecode. This function
 * therefore gives `data` the hash of `atLoad`, which is the data of an empty script from before those changes.
 * @throws Error unless the expected field is the only one that the flags have changed, and `data` has its current value
 */
function withFlagsOf(atLoad: Buffer, data: Buffer): Buffer {
  const { size, flagsHashAt, flagsHashEnd } = HEADER;
  const now = emptyScriptData();
  const equalsNow = (other: Buffer, start: number, end: number): boolean =>
    other.subarray(start, end).equals(now.subarray(start, end));
  const isVerified =
    equalsNow(atLoad, 0, flagsHashAt) &&
    equalsNow(atLoad, flagsHashEnd, size) &&
    equalsNow(data, flagsHashAt, flagsHashEnd);
  if (!isVerified) throw new Error("the header of V8's cached data has an unknown layout");
  atLoad.copy(data, flagsHashAt, flagsHashAt, flagsHashEnd);
  return data;
}

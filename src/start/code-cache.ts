// Compiles the program for a server, with a V8 code cache that includes the functions that a server runs at
// startup. Node writes its own compile cache before any function has run, so that one only saves the first scan.
//
// The file has a CRC-32 of the source and the cached data, followed by that data. V8 itself compares only the length
// of the source, and can crash on damaged data. The checksum also detects an unfinished write.
import fs from 'node:fs';
import { join } from 'node:path';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';

/** By then, a server has usually started and handled its first requests. */
const WRITE_AFTER_MS = 3000;
const FILE_MODE = 0o644;
const CHECKSUM_SIZE = 4;
/** The position of the hash of V8's flags in the header of cached data. */
const FLAGS_HASH_AT = 12;
/** The wrapper turns the `#!` line into a comment, so line numbers do not change. */
const WRAPPER_START = '(function (exports, require, module, __filename) {//';
const WRAPPER_END = '\n})';

type ModuleFunction = (exports: unknown, require: unknown, module: unknown, filename: string) => void;

/** Replaces a missing, stale or damaged cache later. Only this user and root may control `folder`. */
export function compileWithCache(filename: string, folder: string): ModuleFunction {
  const source = readWrapped(filename);
  const sourceChecksum = crc32(source);
  const path = join(folder, `server-${process.version}-${process.arch}`);
  const cachedData = readCache(path, sourceChecksum);
  // The build escapes every character beyond ASCII.
  const script = new Script(source.toString('latin1'), { filename, cachedData });
  if (cachedData === undefined || script.cachedDataRejected) writeCacheLater(script, path, sourceChecksum);
  return script.runInThisContext();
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

function readCache(path: string, sourceChecksum: number): Buffer | undefined {
  try {
    // The file may be from a time when others could write to the directory.
    const stats = fs.lstatSync(path);
    const isOwn = stats.uid === process.geteuid!() || stats.uid === 0;
    if (!stats.isFile() || !isOwn || (stats.mode & 0o777 & ~FILE_MODE) !== 0) return undefined;
    const file = fs.readFileSync(path);
    const data = file.subarray(CHECKSUM_SIZE);
    return file.readUInt32BE(0) === crc32(data, sourceChecksum) ? data : undefined;
  } catch {
    return undefined;
  }
}

function writeCacheLater(script: Script, path: string, sourceChecksum: number): void {
  // V8 accepts a cache only under the flags that its header names. A server changes some flags after it has been
  // loaded, but only those of the optimizer and the garbage collector, and the cache holds only bytecode.
  const flagsHash = new Script('').createCachedData().readUInt32BE(FLAGS_HASH_AT);
  const serialize = (): Buffer => {
    const file = Buffer.concat([Buffer.alloc(CHECKSUM_SIZE), script.createCachedData()]);
    const data = file.subarray(CHECKSUM_SIZE);
    data.writeUInt32BE(flagsHash, FLAGS_HASH_AT);
    file.writeUInt32BE(crc32(data, sourceChecksum));
    return file;
  };
  const writeAtExit = (exitCode: number): void => {
    if (exitCode !== 0) return;
    try {
      fs.rmSync(path, { force: true });
      fs.writeFileSync(fs.openSync(path, 'wx', FILE_MODE), serialize());
    } catch {
      // The next startup is only slower.
    }
  };
  // A stalled home directory must not block a running server.
  const writeInBackground = async (): Promise<void> => {
    await fs.promises.rm(path, { force: true });
    const file = await fs.promises.open(path, 'wx', FILE_MODE);
    await file.writeFile(serialize()).finally(() => file.close());
    process.off('exit', writeAtExit);
  };
  process.on('exit', writeAtExit);
  setTimeout(() => writeInBackground().catch(() => {}), WRITE_AFTER_MS).unref();
}

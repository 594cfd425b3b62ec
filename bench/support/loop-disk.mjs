// A file system of its own for one server, so that the kernel counts the writes of that server alone.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmdirSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

const IMAGE_BYTES = 4 * 1024 ** 3;
const SECTOR_BYTES = 512;
const MARKER = 'SIDELOG_BENCH_IN_NAMESPACES';
const mountPoints = [];

/** Runs this script again in new mount and network namespaces, and resolves only there. No mount outlives them. */
export async function enterNamespaces(name) {
  if (process.env[MARKER] !== undefined) {
    execFileSync('ip', ['link', 'set', 'lo', 'up']);
    return;
  }
  if (process.platform !== 'linux' || process.getuid() !== 0) {
    console.error(`${name}: this benchmark mounts loop devices, so it must run as root on Linux`);
    process.exit(2);
  }
  const env = { ...process.env, [MARKER]: '1' };
  const child = spawn('unshare', ['--mount', '--net', ...process.argv], { env, stdio: 'inherit' });
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => child.kill(signal));
  const [code] = await once(child, 'exit');
  process.exit(code ?? 1);
}

function unmountAll() {
  for (const folder of mountPoints) {
    execFileSync('umount', ['--lazy', folder]);
    rmdirSync(folder);
  }
}

export class LoopDisk {
  /** Takes the place of a `Processes` in the functions that start servers, and puts their data on this disk. */
  processes;
  #device;

  constructor(processes, directory) {
    const image = join(processes.newFolder(), 'image');
    const folder = mkdtempSync(join(directory, 'sidelog-bench-mount-'));
    writeFileSync(image, '');
    truncateSync(image, IMAGE_BYTES);
    // Lazy initialization would write in the background during the measurement.
    execFileSync('mkfs.ext4', ['-q', '-E', 'lazy_itable_init=0,lazy_journal_init=0', image]);
    execFileSync('mount', ['-o', 'loop', image, folder]);
    // This runs after `processes` has ended the servers.
    if (mountPoints.push(folder) === 1) process.on('exit', unmountAll);
    this.#device = basename(execFileSync('findmnt', ['-no', 'SOURCE', folder], { encoding: 'utf8' }).trim());
    this.processes = {
      newFolder: () => mkdtempSync(join(folder, 'data-')),
      serve: (...args) => processes.serve(...args),
      start: (...args) => processes.start(...args),
      stop: (...servers) => processes.stop(...servers),
    };
  }

  /** The totals since the device was created. */
  counters() {
    const fields = readFileSync(`/sys/block/${this.#device}/stat`, 'utf8').trim().split(/\s+/).map(Number);
    const commits = Number.parseInt(readFileSync(`/proc/fs/jbd2/${this.#device}-8/info`, 'utf8'), 10);
    return { bytes: fields[6] * SECTOR_BYTES, flushes: fields[15], commits };
  }
}

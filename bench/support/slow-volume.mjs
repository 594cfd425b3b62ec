// A model of a cloud volume: ext4 with a journal, on a device whose every write takes 1 ms. Unlike a delay of each sync,
// it also charges for the file system's journal, and for each separate block of a sync. It needs root, a C compiler,
// FUSE and loop devices, and the caller must have called `enterNamespaces`.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { here } from './processes.mjs';

const SIZE_MIB = 4096;
const WRITE_US = 1000;
const WRITES_PER_SECOND = 3000;

function run(program, ...args) {
  return execFileSync(program, args, { encoding: 'utf8' }).trim();
}

/** Resolves with the mount point. The volume's data is in memory, and it is unmounted when the process exits. */
export async function mountSlowVolume(directory) {
  const home = mkdtempSync(join(directory, 'sidelog-bench-volume-'));
  const [program, image, folder] = ['slow-volume', 'image', 'mount'].map((name) => join(home, name));
  run('cc', '-O2', '-o', program, join(here, 'support', 'slow-volume.c'));
  writeFileSync(image, '');
  mkdirSync(folder);
  const server = spawn(program, [image, SIZE_MIB, WRITE_US, WRITES_PER_SECOND], {
    stdio: ['ignore', 'pipe', 'inherit'],
    // Ctrl-C must not end it before the file system is unmounted.
    detached: true,
  });
  await once(server.stdout, 'data');
  const device = run('losetup', '--find', '--show', '--direct-io=on', image);
  run(
    'mkfs.ext4',
    '-q',
    '-N',
    '32768',
    '-J',
    'size=32',
    '-E',
    'nodiscard,lazy_itable_init=0,lazy_journal_init=0',
    device,
  );
  run('mount', device, folder);
  // The device is released with its last mount.
  run('losetup', '--detach', device);
  // This handler must run after those that end the servers, which are added later.
  setImmediate(() => process.on('exit', () => unmount(server, home, image, folder)));
  return folder;
}

/** The server must outlive the mount, because unmounting writes to the device. */
function unmount(server, home, image, folder) {
  run(
    'sh',
    '-c',
    'for i in $(seq 100); do umount "$0" 2> /dev/null && exit; sleep 0.2; done; exit 1',
    folder,
  );
  run('umount', '--lazy', image);
  server.kill();
  rmSync(home, { recursive: true });
}

/** Names the file system of a directory, for example "ext4 without a journal". */
export function fileSystemOf(directory) {
  const [type, device] = run('findmnt', '-no', 'FSTYPE,SOURCE', '--target', directory).split(/\s+/);
  if (type !== 'ext4') return type;
  const journals = existsSync('/proc/fs/jbd2') ? readdirSync('/proc/fs/jbd2') : [];
  return `ext4 ${journals.some((name) => name.startsWith(`${basename(device)}-`)) ? 'with' : 'without'} a journal`;
}

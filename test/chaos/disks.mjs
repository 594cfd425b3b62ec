// Disks that fail: a small file system that can be filled, and a build whose disk can be slow.
import { spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';

/** Returns why it cannot be mounted; '' when it is. */
export function mountSmall(folder, mebibytes) {
  mkdirSync(folder);
  const { status, stderr } = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', folder], { encoding: 'utf8' });
  return status === 0 ? '' : stderr?.split('\n')[0] || 'mount has failed';
}

export function unmount(folder) {
  spawnSync('umount', ['--lazy', folder]);
}

/** Takes every free byte of a small file system, also what is freed later. Returns what ends it. */
export function fill(folder) {
  const filler = join(folder, 'filler');
  const piece = Buffer.alloc(1024 * 1024);
  const take = () => {
    try {
      for (;;) appendFileSync(filler, piece);
    } catch (error) {
      if (error.code !== 'ENOSPC') throw error;
    }
  };
  take();
  const timer = setInterval(take, 1000);
  return () => {
    clearInterval(timer);
    rmSync(filler);
  };
}

export function buildSlowServer(outfile) {
  const entryPoints = [fileURLToPath(new URL('slow-server.mjs', import.meta.url))];
  buildSync({ entryPoints, outfile, bundle: true, ignoreAnnotations: true, platform: 'node', target: 'node20.19', define: { __SIDELOG_VERSION__: '"slow"' } });
  return outfile;
}

// Substitutes fault-disk.ts for the source that declares NodeDisk, wherever that source is.
import { resolve } from 'node:path';
import type { Plugin } from 'esbuild';
import { Sources } from '../../test/planted/locate.ts';

const REAL_DISK = { file: 'src/segment/disk/node-disk.ts', find: 'export class NodeDisk ' };

/** The build fails if it never imports the real disk, because the server would then run without disk faults. */
export function faultDiskPlugin(root: string): Plugin {
  const realDisk = resolve(root, new Sources(root).fileOf(REAL_DISK));
  const faultDisk = resolve(root, 'conformance/selftest/fault-disk.ts');
  const name = realDisk.slice(realDisk.lastIndexOf('/'));
  return {
    name: 'fault-disk',
    setup({ onResolve, onEnd }) {
      let isSubstituted = false;
      onResolve({ filter: new RegExp(`${name}$`) }, ({ path, importer, resolveDir }) => {
        if (importer === faultDisk || resolve(resolveDir, path) !== realDisk) return undefined;
        isSubstituted = true;
        return { path: faultDisk };
      });
      onEnd(() => ({ errors: isSubstituted ? [] : [{ text: `the build never imports ${realDisk}` }] }));
    },
  };
}

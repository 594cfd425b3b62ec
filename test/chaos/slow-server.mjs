// The entrance of a test build: while the file that SIDELOG_SLOW names exists, its disk port takes 100 times as long.
import { existsSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { NodeDisk } from '../../src/segment/disk/node-disk.ts';
import '../../src/main.ts';

const FACTOR = 100;
/** A call that took longer has waited for the processor, not for the disk. */
const CALL_MS_MAX = 20;

function slowDown(object, names) {
  for (const name of names) {
    const call = object[name];
    object[name] = async function (...args) {
      const sinceMs = performance.now();
      const result = await call.apply(this, args);
      if (existsSync(process.env.SIDELOG_SLOW)) await delay((FACTOR - 1) * Math.min(CALL_MS_MAX, performance.now() - sinceMs));
      return name === 'open' ? slowDown(result, ['read', 'write', 'sync', 'truncate']) : result;
    };
  }
  return object;
}

slowDown(NodeDisk.prototype, ['open', 'rename', 'unlink', 'syncDirectory']);

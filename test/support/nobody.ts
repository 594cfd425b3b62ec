// The user "nobody", for tests of permissions. Root may read and write everything.
import { spawnSync } from 'node:child_process';
import { BUILT } from './launcher.mjs';

export const NOBODY = 65_534;

/** Whether this process can run the program as that user. */
export const canBeNobody =
  process.getuid?.() === 0 &&
  spawnSync(process.execPath, [BUILT, '--version'], { uid: NOBODY, gid: NOBODY }).status === 0;

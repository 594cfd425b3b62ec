// Builds the aging check and runs it. The servers use the same Node.js as this script.
import { resolve } from 'node:path';
import { importBundled } from '../support/bundled.mjs';
import { BUILT } from '../support/launcher.mjs';
import { readOptions } from '../support/run-options.mjs';

const { minutes, server } = readOptions({
  name: 'aging',
  usage: `usage: node test/aging/run.mjs [--minutes N] [--server FILE]
  --minutes N      the duration of the load (default 15); below 5, the servers may still be warming up
  --server FILE    the build to check (default dist/sidelog.cjs)`,
  options: {
    minutes: { type: 'string', default: '15' },
    server: { type: 'string', default: BUILT },
  },
  isValid: (values) => Number(values.minutes) >= 1,
});

const { checkAging } = await importBundled('test/aging/main.ts');
const hasPassed = await checkAging({ minutes: Number(minutes), server: resolve(server) });
process.exit(hasPassed ? 0 : 1);

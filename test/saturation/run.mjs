// Builds the saturation check and runs it. The servers use the same Node.js as this script.
import { resolve } from 'node:path';
import { importBundled } from '../support/bundled.mjs';
import { BUILT } from '../support/launcher.mjs';
import { readOptions } from '../support/run-options.mjs';

const { minutes, server, budget, rates } = readOptions({
  name: 'saturation',
  usage: `usage: node test/saturation/run.mjs [--minutes N] [--server FILE] [--budget MIB] [--rates]
  --minutes N      the duration of the load (default 10)
  --server FILE    the build to check (default dist/sidelog.cjs)
  --budget MIB     the memory budget of each node (default 128); 0 for none
  --rates          check nothing, and compare the rate of writing through followers with that of writing to leaders`,
  options: {
    minutes: { type: 'string', default: '10' },
    server: { type: 'string', default: BUILT },
    budget: { type: 'string', default: '128' },
    rates: { type: 'boolean', default: false },
  },
  isValid: (values) => Number(values.minutes) > 0 && Number(values.budget) >= 0,
});

const { checkSaturation, compareRates } = await importBundled('test/saturation/main.ts');
const options = { durationMs: 60_000 * Number(minutes), server: resolve(server), budgetMib: Number(budget) };
process.exit((await (rates ? compareRates : checkSaturation)(options)) ? 0 : 1);

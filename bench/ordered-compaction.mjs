// The bytes that compaction appends to a Kafka topic with ordered passes, and to a log with unordered ones.
// The node runs on a simulated disk and clock, so both get the same records at the same times.
//
//   node bench/ordered-compaction.mjs [--keys 20000] [--case uniform,tiny,hot,growing,deletes,churn]
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';
import { begin } from './support/rounds.mjs';

const RETENTIONS = 8;
const VALUE = 'v'.repeat(100);
/** Each case returns the record `number` as `key=value`, or as `key` for a tombstone. */
const CASES = {
  uniform: (prng) => `${prng.next(keys)}=${VALUE}`,
  tiny: (prng) => `${prng.next(keys)}=12345678`,
  hot: (prng, number) => `${number < keys ? number : prng.next(keys / 100)}=${VALUE}`,
  growing: (prng, number) => `${prng.chance(0.1) ? number : prng.next(10)}=${VALUE}`,
  deletes: (prng) => `${prng.next(keys)}${prng.chance(0.05) ? '' : `=${VALUE}`}`,
  churn: (_, number) => (number % 2 === 0 ? `${number}=${VALUE}` : `${number - 1}`),
};

const { values, wanted } = begin('ordered-compaction', Object.keys(CASES), [], { keys: 20_000 });
const keys = Number(values.keys);
const outfile = fileURLToPath(new URL('../build/bench-ordered-compaction.mjs', import.meta.url));
const contents =
  "export * from '../test/kafka/compaction/support.ts'; export * from '../test/support/prng.ts';";
buildSync({
  stdin: { contents, resolveDir: import.meta.dirname },
  define: { __SIDELOG_VERSION__: '"0.0.0"' },
  bundle: true,
  platform: 'node',
  format: 'esm',
  packages: 'external',
  outfile,
});
const { Prng, RETAIN_MS, Table } = await import(outfile);

const rows = {};
for (const name of wanted) {
  const [unordered, ordered] = [
    await measure(CASES[name], Table.startUnmarked),
    await measure(CASES[name], Table.start),
  ];
  rows[name] = {
    'produced KiB': Math.round(ordered.produced / 1024),
    'unordered KiB': Math.round(unordered.compacted / 1024),
    'ordered KiB': Math.round(ordered.compacted / 1024),
    'ratio (aim: 1.1)': Number((ordered.compacted / unordered.compacted).toFixed(2)),
  };
}
console.table(rows);

/** Writes `keys` records per retention time, in one batch per second. */
async function measure(recordAt, start) {
  const table = await start();
  const { context } = table.node.world.node;
  const prng = new Prng(1);
  const length = Math.ceil((keys * 1_000) / RETAIN_MS);
  for (let first = 0; first < RETENTIONS * keys; first += length) {
    await table.write(...Array.from({ length }, (_, i) => `customer-${recordAt(prng, first + i)}`));
    await table.pass(1_000);
  }
  const produced = context.counters.produceBytesIn;
  return { produced, compacted: table.replica().appendedBytes - produced };
}

// Prints how the members of a cluster learn of each other, in simulated time.
//
//   npm run bench:gossip -- [--quick] [--nodes 3,10] [--seed 1]
import { build } from 'esbuild';
import { readOptions } from '../test/support/run-options.mjs';

const values = readOptions({
  name: 'bench:gossip',
  usage: 'usage: npm run bench:gossip -- [--quick] [--nodes 3,10,…] [--seed N]',
  options: { quick: { type: 'boolean', default: false }, nodes: { type: 'string', default: '3,10,50,100,200' }, seed: { type: 'string', default: '1' } },
  isValid: ({ nodes, seed }) => nodes.split(',').every((n) => Number(n) >= 2 && Number(n) <= 250) && Number.isInteger(Number(seed)),
});
const seed = Number(values.seed);
const rounds = values.quick ? 3 : 15;
const idleMs = values.quick ? 30_000 : 300_000;

const outfile = 'build/bench/gossip.mjs';
await build({ entryPoints: ['test/membership/figures.ts'], outfile, bundle: true, platform: 'node', format: 'esm', logLevel: 'warning' });
const { calm, changes, median, MEMBERLIST_LAN, WITHOUT_LIFEGUARD } = await import(`../${outfile}`);

const seconds = (ms) => (ms / 1000).toFixed(2);
const row = (...cells) => console.log(`| ${cells.join(' | ')} |`);
const head = (...cells) => {
  row(...cells);
  row(...cells.map(() => '---'));
};

console.log(`Seconds until a change is known: median of ${rounds} changes, and the slowest. Seed ${seed}.\n`);
head('nodes', 'death: first node', '99 %', 'all', 'slowest', 'join: 99 %', 'all', 'slowest', 'leave: 99 %', 'all', 'slowest', 'bytes/s per node, idle');
for (const count of values.nodes.split(',').map(Number)) {
  const { died, joined, left } = changes(count, rounds, seed);
  const middle = (spreads, key) => seconds(median(spreads.map((spread) => spread[key])));
  const slowest = (spreads) => seconds(Math.max(...spreads.map(({ all }) => all)));
  const { bytesPerSecond } = calm(count, idleMs, { loss: 0, slow: 0 }, seed);
  row(count, middle(died, 'first'), ...[died, joined, left].flatMap((spreads) => [middle(spreads, 'most'), middle(spreads, 'all'), slowest(spreads)]), bytesPerSecond);
}

console.log(`\nLiving members that were called dead, among 100 nodes. Slow ones stall for 0.5 to 3 s, each about every 20 s. Seed ${seed}.\n`);
head('settings', 'loss', 'slow members', 'minutes', 'wrongly dead', 'refuted suspicions', 'bytes/s per node');
const cases = [
  ['sidelog', 0.05, 5, 60], ['sidelog', 0.01, 0, 10], ['sidelog', 0.05, 0, 10], ['sidelog', 0.2, 0, 10],
  ['without Lifeguard', 0.05, 5, 10, WITHOUT_LIFEGUARD], ["memberlist's for a LAN", 0.05, 5, 10, MEMBERLIST_LAN],
];
for (const [name, loss, slow, wanted, settings] of cases) {
  const minutes = values.quick ? 1 : wanted;
  const { wronglyDead, refuted, bytesPerSecond } = calm(100, minutes * 60_000, { loss, slow }, seed, settings);
  row(name, `${loss * 100} %`, slow, minutes, wronglyDead, refuted, bytesPerSecond);
}

// Appends, like with like and in one run: one node beside Redis Streams with `appendfsync always`, and three
// beside JetStream with `sync_interval: always` and with its default. Each client writes ready-made requests
// to plain sockets, and talks to the leader.
//
//   node bench/rivals.mjs --redis PATH --nats PATH [--case one,three]
import { PRODUCE } from './support/processes.mjs';
import { begin, inTurns, report } from './support/rounds.mjs';
import { clusters, singleNodes } from './support/systems.mjs';

const LAYOUTS = { one: singleNodes, three: clusters };
const CLIENTS = { sidelog: 'load.mjs', redis: 'redis.mjs', jetstream: 'jetstream.mjs' };
/** The first of them also warms up the servers, which takes V8 some thousand appends. */
const SHAPES = {
  P2: ['256 in flight on one connection', 'rps', 'records/s'],
  P3: ['8,192 in flight on eight connections', 'rps', 'records/s'],
  P1: ['one at a time, median', 'p50ms', 'ms'],
  P4: ['16 KiB each, 64 in flight', 'mbps', 'MB/s'],
};

const { values, wanted, processes, rounds, runMs } = begin('rivals', Object.keys(LAYOUTS), ['redis', 'nats']);

for (const layout of wanted) {
  const systems = await LAYOUTS[layout](processes, values);
  for (const [name, [what, key, unit]] of Object.entries(SHAPES)) {
    const warmRounds = name === 'P2' && !values.quick ? 3 : 1;
    const results = await inTurns(systems, { rounds, warmRounds }, (system) => load(system, PRODUCE[name]));
    report(`${layout}, ${name}: ${what}`, results, key, unit);
  }
  await Promise.all(systems.map((system) => system.end()));
}

async function load(system, shape) {
  const ports = await system.ports();
  const options = { ...shape, warmMs: 200, runMs, ports, port: ports[0], log: 'default', hello: true };
  const sample = await processes.client(CLIENTS[system.kind], options);
  system.afterTurn?.();
  return { ...sample, mbps: (sample.rps * shape.valueSize) / 1e6 };
}

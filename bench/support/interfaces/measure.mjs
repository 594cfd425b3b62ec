// Runs the sides of one cell in alternating rounds.
import { cpuSeconds } from './site.mjs';

const RUN_BYTES_MAX = 100e6;
const RUN_RECORDS_MAX = 500_000;
let nameCount = 0;

/** Resolves with the sides, each of which has a sample for each round. */
export async function measureCell(load, givenSides, { rounds, roundSeconds }) {
  const sides = [];
  for (const given of givenSides) {
    const server = await given.server();
    const shared = load.isShared ? sides.find((side) => side.server === server)?.load : undefined;
    sides.push({ ...given, server, load: shared ?? { ...load }, samples: [] });
    await warmUp(sides.at(-1), roundSeconds);
  }
  for (let round = 0; round < rounds; round++) {
    for (const side of round % 2 ? sides.toReversed() : sides)
      side.samples.push(await measureRound(side, roundSeconds));
  }
  for (const server of new Set(sides.map((side) => side.server))) await server.clear();
  return sides;
}

/** If the load has no fixed count, this also finds the count that takes about one round. */
async function warmUp(side, roundSeconds) {
  const { load } = side;
  if (load.count !== undefined) return measureRun(side);
  const countMax = Math.min(RUN_RECORDS_MAX, Math.ceil(RUN_BYTES_MAX / load.size));
  load.count = Math.min(countMax, 20 * load.width);
  for (let total = 0; total < 0.7 * roundSeconds;) {
    const { seconds } = await measureRun(side);
    total += seconds;
    load.count = Math.min(countMax, Math.ceil(load.count * Math.min(8, roundSeconds / seconds)));
  }
}

async function measureRound(side, roundSeconds) {
  const total = { count: 0, seconds: 0, client: 0, server: 0 };
  while (total.seconds < 0.7 * roundSeconds) {
    const run = await measureRun(side);
    for (const key in total) total[key] += run[key];
  }
  const { count, seconds, client, server } = total;
  return { rate: count / seconds, client: (1e6 * client) / count, server: (1e6 * server) / count };
}

/** Prepares a log, times one run on it, and checks that every record has arrived. */
async function measureRun(side) {
  const { load, server } = side;
  if (!(load.isReadOnly && load.name)) {
    load.name = `bench${nameCount++}x`;
    await server.prepare(load);
  }
  const run = await side.prepare(server, load);
  const [startCpu, startMs] = [cpuSeconds(server.pids), performance.now()];
  const result = await run();
  const measured = {
    seconds: (performance.now() - startMs) / 1000,
    server: cpuSeconds(server.pids) - startCpu,
  };
  await result.finish?.();
  const isComplete = result.isTimed ? result.count > 0 : result.count === load.count;
  if (!isComplete || !(await server.confirms(load, result.count))) {
    throw new Error(
      `${side.label}: ${load.op} has lost records (${result.count} of ${load.count} reported).`,
    );
  }
  return { ...measured, ...result };
}

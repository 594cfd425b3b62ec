// Steps of several operations, and their random choice.
import { type InputOf, NONE, U64_MAX } from '../../wire/layouts.ts';
import { checkRefusals } from './check-state.ts';
import { batchCounting, largeBatch, smallBatch } from './contents.ts';
import { MIB, type TrackedLog } from './tracked-log.ts';

export type Step = (log: TrackedLog) => Promise<void>;

export const HOUR_MS = 3_600_000n;
/** Names of positions and producers that are awkward as file names or as keys of an object. */
export const NAMES = ['a', 'A', 'a.tmp', 'a.b-c_d', '__proto__', '007', 'n'.repeat(200)];
/** These limits remove nothing during a case. Some need more than 32 bits. */
const RETAIN_BYTES = [0n, 1n << 30n, (1n << 32n) + 1n, U64_MAX];
const RETAIN_MS = [0n, HOUR_MS + 1n, (1n << 32n) + 1n, U64_MAX];

export async function repeat(count: number, step: (i: number) => Promise<void>): Promise<void> {
  for (let i = 0; i < count; i++) await step(i);
}

export function appendSome(log: TrackedLog): Promise<void> {
  return repeat(log.random.between(2, 4), () => log.append());
}

/** Appends at least this many MiB, which is one segment each. The record counts grow with the log. */
export async function fill(
  log: TrackedLog,
  mebibytes: number,
  producer: string | null = null,
): Promise<void> {
  const sizeMax = Math.min(log.server.client.hello.max_batch, 200_000);
  for (let left = mebibytes * MIB; left > 0;) {
    const size = log.random.between(sizeMax >> 1, sizeMax);
    const batch = largeBatch(log.random, size, Math.min(1_000, 1 + (Number(log.model.end) >> 3)));
    await (producer === null ? log.append(batch) : log.appendAs(producer, batch));
    left -= size;
  }
}

export function randomSettings({ random }: TrackedLog): InputOf<'CREATE_LOG'> {
  return {
    retain_bytes: random.pick(RETAIN_BYTES),
    retain_ms: random.pick(RETAIN_MS),
    segment_bytes: BigInt(random.pick([0, MIB, MIB + 1, 1 << 30])),
    compressions: random.pick([0, 1, 3, 5, 7]),
  };
}

export async function recreate(log: TrackedLog): Promise<void> {
  if (log.exists) await log.delete();
  await log.create(randomSettings(log));
}

/** Gives the log every kind of state. */
export async function populate(log: TrackedLog): Promise<void> {
  await appendSome(log);
  await log.appendAs('a');
  await log.putPosition('a', log.model.end);
  await log.raiseFence(2n);
  await log.trim(log.model.kept[0]!.nextOffset);
}

export function alterOneSetting(log: TrackedLog): Promise<void> {
  const { random } = log;
  const changes = [
    { retain_bytes: random.pick(RETAIN_BYTES) },
    { retain_ms: random.pick(RETAIN_MS) },
    { compressions: random.pick([1, 3, 5, 7]) },
  ];
  return log.alter(random.pick(changes));
}

/** The offset may be inside a batch, below log_start or above committed_end. */
function trimAnywhere(log: TrackedLog): Promise<void> {
  const { end } = log.model;
  return log.trim(log.random.pick([BigInt(log.random.below(Number(end) + 1)), end / 2n, end, end + 5n]));
}

function appendCompressed(log: TrackedLog): Promise<void> {
  const { random, model } = log;
  if (model.accepts(2) && random.below(2) === 0) return log.append(smallBatch(random, 2));
  return log.append(model.accepts(1) ? batchCounting(random, random.pick([1, 256, 65_535])) : undefined);
}

function putAnyPosition(log: TrackedLog): Promise<void> {
  const { random, model } = log;
  const offset = random.pick([
    NONE,
    NONE,
    0n,
    BigInt(random.below(50)),
    model.end,
    (1n << 32n) + 3n,
    U64_MAX,
  ]);
  return log.putPosition(random.pick(NAMES.slice(0, 3)), offset);
}

const WEIGHTED_STEPS: readonly (readonly [number, Step])[] = [
  [5, (log) => log.append()],
  [2, appendCompressed],
  [1, (log) => log.append(largeBatch(log.random, log.random.between(4_000, 65_536)))],
  [4, (log) => log.appendAs(log.random.pick(NAMES.slice(0, 2)))],
  [2, (log) => log.initProducer(log.random.pick(NAMES.slice(0, 2)))],
  [3, trimAnywhere],
  [4, putAnyPosition],
  [1, (log) => log.raiseFence(log.random.pick([1n, 1n << 33n]))],
  [2, alterOneSetting],
  [1, checkRefusals],
  [1, (log) => log.delete()],
];
const STEPS = WEIGHTED_STEPS.flatMap(([weight, step]) => Array.from({ length: weight }, () => step));

export function randomSteps(log: TrackedLog, countMax = 12): Promise<void> {
  return repeat(log.random.between(1, countMax), async () => {
    if (log.exists) return log.random.pick(STEPS)(log);
    return log.random.below(3) === 0 ? log.restore() : recreate(log);
  });
}

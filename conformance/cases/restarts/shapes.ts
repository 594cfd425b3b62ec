// The logs of a recovery case. Each shape leaves its log in a state that servers tend to recover incorrectly, so
// that every seed reaches that state. The random logs find the combinations.
import { batchOf } from '../../wire/batch.ts';
import { type InputOf, NONE, U64_MAX } from '../../wire/layouts.ts';
import { checkPositions, checkRefusals, SHORT_RETAIN_MS } from './check-state.ts';
import { batchCounting, batchesOfEveryKind, largeBatch, smallBatch, withProducer } from './contents.ts';
import {
  alterOneSetting,
  appendSome,
  fill,
  HOUR_MS,
  NAMES,
  populate,
  randomSteps,
  recreate,
  repeat,
} from './steps.ts';
import { MIB, type TrackedLog } from './tracked-log.ts';

export interface Shape {
  readonly title: string;
  /** The end of the log's name. The default is a number. */
  readonly suffix?: string;
  readonly settings?: InputOf<'CREATE_LOG'>;
  /** Runs last before a restart. `visit` counts the calls from 0. */
  build(log: TrackedLog, visit: number): Promise<void>;
  /** Repeats while the server is ended. It may use only operations that are retried after a restart. */
  load?(log: TrackedLog, i: number): Promise<void>;
  /** Random steps would destroy the shape, so the log only gets appends between the visits. */
  readonly isFragile?: boolean;
  /** After a restart, the first request for the log is then a write, or there is none. */
  readonly skipsChecks?: 'sometimes' | 'always';
}

function shape(title: string, build: Shape['build'], options: Partial<Shape> = {}): Shape {
  return { title, build, ...options };
}

const FRAGILE = { isFragile: true };

const SEGMENT_SHAPES = [
  // File names from offsets, indexes or a counter all get more digits.
  shape('many segments', (log, visit) => fill(log, visit === 0 ? 12.5 : 1.2), FRAGILE),
  shape(
    'first segments trimmed',
    async (log, visit) => {
      await populate(log);
      await fill(log, visit === 0 ? 3.4 : 1.2, visit === 0 ? null : 'b');
      const { kept } = log.model;
      await log.trim(kept[visit === 0 ? (kept.length * 3) >> 2 : kept.length >> 1]!.baseOffset);
    },
    FRAGILE,
  ),
  shape(
    'all segments trimmed',
    async (log, visit) => {
      await populate(log);
      await fill(log, visit === 0 ? 2.2 : 1.1, 'b');
      await log.trim(log.model.end);
    },
    FRAGILE,
  ),
  shape(
    'exactly one segment of the largest batches',
    async (log, visit) => {
      const size = Math.min(log.server.client.hello.max_batch, MIB);
      if (visit < 2) await repeat(Math.ceil(MIB / size), () => log.append(largeBatch(log.random, size)));
    },
    FRAGILE,
  ),
  shape('recreated with fewer segments', async (log, visit) => {
    if (visit === 0) await fill(log, 2.2);
    await populate(log);
    await log.delete();
    await log.create();
    await log.append();
  }),
];

const RECORD_SHAPES = [
  shape('many small batches', (log, visit) => repeat(visit === 0 ? 270 : 20, () => log.append()), FRAGILE),
  shape(
    'every kind of record',
    async (log) => {
      for (const batch of batchesOfEveryKind(log.random)) await log.append(batch);
      // Without a producer_id, the epoch and seq mean nothing, and equal batches are no duplicates.
      const twin = withProducer(smallBatch(log.random), 0n, 7, 7);
      await repeat(2, () => log.append(twin));
    },
    FRAGILE,
  ),
  shape('ends with zeros', (log) => log.append(batchOf('\0'.repeat(4_100))), FRAGILE),
  shape(
    'compression no longer accepted',
    async (log) => {
      await log.alter({ compressions: 7 });
      await log.append(batchCounting(log.random, 65_535));
      await log.append(smallBatch(log.random, 2));
      await log.append(smallBatch(log.random, 1));
      await log.alter({ compressions: 1 });
    },
    FRAGILE,
  ),
  shape('fully trimmed', async (log) => {
    await log.appendAs('a');
    await appendSome(log);
    await log.trim(log.model.end);
  }),
  shape('trimmed inside a batch, then below log_start', async (log) => {
    await repeat(3, () => log.append(largeBatch(log.random, 200, 3)));
    await log.trim(log.model.end - 4n);
    await log.trim(1n);
  }),
  shape('trimmed beyond the end, then appended to', async (log) => {
    await log.append();
    await log.trim(log.model.end + 1_000n);
    await appendSome(log);
  }),
];

const CATALOG_SHAPES = [
  shape('empty', (log, visit) => (visit === 0 ? Promise.resolve() : recreate(log))),
  shape('deleted', async (log) => {
    await populate(log);
    await log.delete();
  }),
  shape('deleted after a restart', (log, visit) => (visit === 0 ? populate(log) : log.delete()), FRAGILE),
  shape('recreated and empty', async (log) => {
    await populate(log);
    await recreate(log);
  }),
  shape('restored from the trash', async (log) => {
    await populate(log);
    await log.delete();
    await log.restore();
  }),
  shape(
    'altered',
    async (log, visit) => {
      await log.alter(visit % 2 === 0 ? { retain_bytes: U64_MAX } : { retain_bytes: 0n });
      await log.alter(visit % 2 === 0 ? { retain_ms: 0n } : { retain_ms: (1n << 32n) + 1n });
      await log.alter({ compressions: 5 });
      await checkRefusals(log);
    },
    { settings: { retain_ms: HOUR_MS, replication: 3, segment_bytes: BigInt(3 * MIB + 1) }, isFragile: true },
  ),
  ...['x', 'X', 'x.1', 'x.tmp', 'x.log', 'x.deleted', 'x-0_0', 'x'.repeat(200)].map((suffix) =>
    shape(
      `name that ends with ${suffix.slice(0, 10)}`,
      async (log, visit) => {
        // The other names begin with this one.
        await (suffix === 'x' && visit > 0 ? recreate(log) : log.append());
      },
      { suffix, isFragile: true },
    ),
  ),
];

const STATE_SHAPES = [
  shape('state without records', async (log) => {
    await log.initProducer('a');
    await log.putPosition('a', 0n);
    await log.raiseFence((1n << 40n) + 1n);
  }),
  shape(
    'positions moved back and deleted',
    async (log, visit) => {
      if (visit === 0) for (const name of NAMES) await log.putPosition(name, U64_MAX);
      await log.putPosition('back', 9n);
      await log.putPosition('back', BigInt(Math.max(0, 5 - visit)));
      await log.putPosition('again', NONE);
      await log.putPosition('again', 0n);
      await log.putPosition(NAMES[visit % NAMES.length]!, NONE);
    },
    FRAGILE,
  ),
  shape(
    'last position deleted',
    async (log, visit) => {
      if (visit !== 1) await log.putPosition('a', 1n);
      if (visit !== 0) await log.putPosition('a', NONE);
    },
    FRAGILE,
  ),
  shape(
    'many positions',
    async (log, visit) => {
      const count = visit === 0 ? 330 : 10;
      const put = (i: number): Promise<void> =>
        log.putPosition(String(i).padEnd(200, 'p'), BigInt(i + visit));
      await repeat(
        count / 10,
        async (i) => void (await Promise.all([...Array(10).keys()].map((j) => put(10 * i + j)))),
      );
      await checkPositions(log);
    },
    FRAGILE,
  ),
  shape(
    'producer beyond its window',
    (log, visit) => repeat(visit === 0 ? 70 : 5, () => log.appendAs('a')),
    FRAGILE,
  ),
  shape(
    'producers with unused epochs',
    async (log) => {
      for (const name of NAMES) await log.appendAs(name);
      await log.initProducer('a');
      await log.appendAs('a');
      await repeat(2, () => log.initProducer('A'));
    },
    FRAGILE,
  ),
  shape('fenced after the last record', async (log) => {
    await log.raiseFence(1n);
    await log.append();
    await log.raiseFence(5n);
  }),
];

const VOLATILE_SHAPES = [2, 3].flatMap((durability) => {
  const options = { settings: { durability, interval_ms: 59_999 }, isFragile: true };
  const appendLast = async (log: TrackedLog): Promise<void> => {
    await populate(log);
    if (!log.isVolatile) await log.alter({ retain_ms: HOUR_MS + log.model.end });
    await appendSome(log);
  };
  const fenceLast = async (log: TrackedLog): Promise<void> => {
    await populate(log);
    await log.raiseFence(1n);
  };
  // The fence is synced in a later segment than the unsynced records before it.
  const rollFirst = async (log: TrackedLog, visit: number): Promise<void> => {
    if (visit === 0) await fill(log, 1.2);
    await log.raiseFence(1n);
  };
  return [
    shape(`durability ${durability}, fenced in a new segment`, rollFirst, options),
    shape(`durability ${durability}`, appendLast, options),
    shape(`durability ${durability}, fenced`, fenceLast, options),
  ];
});

function underLoad(
  title: string,
  load: NonNullable<Shape['load']>,
  settings: InputOf<'CREATE_LOG'> = {},
): Shape {
  return shape(`${title} during the restart`, populate, { load, settings, isFragile: true });
}

const LOADED_SHAPES = [
  underLoad('appends', (log) => log.append(largeBatch(log.random, log.random.between(100, 30_000)))),
  underLoad('appends and trims', (log, i) => (i % 3 < 2 ? log.appendAs('a') : log.trim(log.model.end - 1n))),
  underLoad('changes of state', (log, i) => {
    if (i % 4 === 0) return log.raiseFence(1n);
    return i % 4 === 1 ? alterOneSetting(log) : log.putPosition(NAMES[i % 3]!, BigInt(i));
  }),
];

const RANDOM_SHAPES = Array.from({ length: 8 }, () =>
  shape('random', (log) => randomSteps(log), { skipsChecks: 'sometimes' }),
);

/** The slow shapes are first, so that the server ends soon after the last write to the others. */
export const SHAPES: readonly Shape[] = [
  ...SEGMENT_SHAPES,
  ...RECORD_SHAPES,
  ...LOADED_SHAPES,
  ...RANDOM_SHAPES,
  ...CATALOG_SHAPES,
  ...STATE_SHAPES,
  ...VOLATILE_SHAPES,
];

/** Only a clean stop must keep all of a log with durability interval or memory. */
export const CLEAN_STOP_SHAPES: readonly Shape[] = [
  ...[2, 3].flatMap((durability) => {
    const settings = { durability, interval_ms: 59_999 };
    return [
      shape(`durability ${durability}, several segments`, (log) => fill(log, 1.2, 'a'), { settings }),
      underLoad(`durability ${durability}, appends`, (log) => log.append(), settings),
    ];
  }),
  ...VOLATILE_SHAPES,
  ...RANDOM_SHAPES,
  // A server may open a log at its first use, and still write the state of every log when it stops.
  shape('not used between two restarts', populate, { skipsChecks: 'always', isFragile: true }),
];

function retained(title: string, settings: InputOf<'CREATE_LOG'>): Shape {
  const build = async (log: TrackedLog, visit: number): Promise<void> => {
    await log.appendAs('a');
    await log.putPosition('a', 1n);
    await fill(log, visit === 0 ? 2.2 : 1.1);
  };
  return shape(title, build, { settings, isFragile: true });
}

export const TIMER_SHAPES: readonly Shape[] = [
  retained('younger than retain_ms', { retain_ms: HOUR_MS }),
  retained('smaller than retain_bytes', { retain_bytes: BigInt(4 * MIB) }),
  retained('larger than retain_bytes', { retain_bytes: BigInt(MIB + 100_000) }),
  retained('older than retain_ms', { retain_ms: SHORT_RETAIN_MS }),
  shape(
    'retention lifted',
    async (log, visit) => {
      if (visit === 0) await log.alter({ retain_bytes: 0n, retain_ms: 0n });
      await fill(log, 1.1);
    },
    { settings: { retain_bytes: 1n, retain_ms: SHORT_RETAIN_MS }, isFragile: true },
  ),
  shape('durability interval', appendSome, {
    settings: { durability: 2, interval_ms: 200 },
    isFragile: true,
  }),
  // The periodic sync must not skip a segment that was closed since the last one.
  shape('durability interval, several segments', (log) => fill(log, 2.2), {
    settings: { durability: 2, interval_ms: 1_000 },
    isFragile: true,
  }),
];

export const CLOCK_SHAPES: readonly Shape[] = [
  shape('appended to', appendSome, FRAGILE),
  shape(
    'fully trimmed',
    async (log) => {
      await fill(log, 1.2);
      await log.trim(log.model.end);
    },
    FRAGILE,
  ),
];

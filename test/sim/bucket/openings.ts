// Short stories with which every world begins, each on a stage of its own. They reach what takes too many
// steps in one order for chance to find it soon. Each throws a Violation if a rule does not hold.
import { BucketError } from '../../../src/features/bucket/errors.ts';
import { BASES, packKey } from '../../../src/features/bucket/format/objects.ts';
import { BUCKET_LIMITS } from '../../../src/features/bucket/ports.ts';
import { listSetAside } from '../../../src/replica/catch-up/set-aside.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { demand, Violation } from '../core/failure.ts';
import { append, roll, trim, valuesOf } from './calls.ts';
import type { Host, Life } from './host.ts';
import { AWAY, LOG, type Story } from './story.ts';

export const OPENINGS: Readonly<Record<string, (story: Story) => Promise<void>>> = {
  'a store that lets two creates through is refused': unfitStore,
  'a deposed owner deletes nothing for a base that arrives late': lateBase,
  'an old copy of a directory does not delete a log that it has missed': oldCopy,
  'records that the bucket lacks are set aside': unshippedRecords,
  'nobody takes a prefix over before its first upload has finished': unfinishedUpload,
  'a log that was trimmed past the bucket is sent with its state': trimmedPastTheBucket,
};

async function unfitStore(story: Story): Promise<void> {
  story.store.conditions = story.stage.prng.pick(['ignored', 'racy'] as const);
  const isRefused = (await story.start().catch((error: unknown) => error)) instanceof BucketError;
  demand(isRefused, 'one writer', () => `a node serves where conditions are ${story.store.conditions}`);
}

/** The owner has trimmed a run away. Its successor has not yet, and names that run. */
async function lateBase(story: Story): Promise<void> {
  story.limits = { ...BUCKET_LIMITS, objectSize: 1_000, keepMs: 0 };
  const owner = await story.start();
  await story.finish(append(owner, LOG, 'old'.repeat(2_000)));
  await story.finish(owner.owner!.finish());
  story.store.fate = ({ kind, key, sender }) =>
    kind === 'create' && key.startsWith(BASES) && sender === owner.process.name ? { stallMs: 5_000 } : {};
  roll(owner, LOG);
  await story.finish(append(owner, LOG, 'new'));
  trim(owner, LOG, 1);
  await story.stage.pass(2.5);
  story.limits = { ...story.limits, basePacks: 1, keepMs: 60_000 };
  await story.start();
  await story.stage.pass(4);
  await expectValues(story, ['new']);
}

async function oldCopy(story: Story): Promise<void> {
  const host = story.newHost();
  const life = await story.start(host);
  await story.stage.pass(0.5);
  const copy = host.disk.after({ mode: 'process' });
  await story.finish(life.logs.create('new', DEFAULT_SETTINGS));
  host.kill();
  host.disk = copy;
  const { node } = await story.start(host);
  demand(node.directory.find('new') !== null, 'logs', () => 'an old copy has undone the making of a log');
}

async function unshippedRecords(story: Story): Promise<void> {
  const host = story.newHost();
  const life = await story.start(host, 'disk');
  await story.stage.pass(1.5);
  story.store.fate = AWAY;
  await story.finish(append(life, LOG, 'unshipped'));
  host.kill();
  story.store.fate = () => ({});
  await story.start();
  await story.start(host);
  const aside = await story.finish(listSetAside(host.disk));
  demand(aside[0]?.lastOffset === 0, 'set aside', () => 'an acked record has left the only disk that had it');
}

async function unfinishedUpload(story: Story): Promise<void> {
  story.limits = { ...BUCKET_LIMITS, objectSize: 1_000 };
  const values = ['a', 'b', 'c'].map((letter) => letter.repeat(1_000));
  const host = story.newHost();
  const plain = await story.finish(host.start(null));
  for (const value of values) await story.finish(append(plain, LOG, value));
  await story.finish(host.stop(0));
  story.store.onChange = ({ key }) => key === packKey(3) && host.kill();
  void host.start({ ack: 'bucket', intervalMs: 100, limits: story.limits });
  await story.stage.pass(1);
  const isRefused = (await story.start().catch((error: unknown) => error)) instanceof BucketError;
  demand(isRefused, 'I7', () => 'a node serves without the logs that were being uploaded');
  await story.start(host);
  await expectValues(story, values);
}

async function trimmedPastTheBucket(story: Story): Promise<void> {
  const life = await story.start(story.newHost(), 'disk');
  await story.stage.pass(1.5);
  story.store.fate = AWAY;
  await story.finish(life.logs.putPosition({ log: LOG }, 'reader', 0, NONE));
  for (const value of ['a', 'b', 'c']) {
    await story.finish(append(life, LOG, value));
    roll(life, LOG);
    trim(life, LOG, 1);
    await story.stage.pass(2.2);
  }
  const { firstOffset } = life.node.directory.find(LOG)!.here!.replica!.log;
  demand(firstOffset > 0, 'liveness', () => 'a bucket that is away keeps segments on the disk');
  story.store.fate = () => ({});
  await story.finish(life.owner!.flush());
  const next = await expectValues(story, ['c']);
  const positions = await story.finish(next.logs.positions({ log: LOG }));
  demand(positions.length === 1, 'positions', () => 'a position has gone with the trimmed entries');
}

/** Starts a node on an empty disk, and checks its records. */
export async function expectValues(story: Story, expected: readonly string[], host?: Host): Promise<Life> {
  const life = await story.start(host).catch((error: Error) => {
    throw new Violation('restorable', error.message);
  });
  const found = await story.finish(valuesOf(life, LOG));
  demand(found.join() === expected.join(), 'I7', () => `the log has ${found.length} other records`);
  return life;
}

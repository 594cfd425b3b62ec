// Scripted scenarios for archived objects, retention policies and returning nodes. Each throws a Violation if a
// rule does not hold.
import { BadObjectError } from '../../../../src/features/bucket/errors.ts';
import { FENCE_SIZE, PACKS, RELEASES, RUNS, runKey } from '../../../../src/features/bucket/format/objects.ts';
import { listSetAside } from '../../../../src/replica/catch-up/set-aside.ts';
import { demand, Violation } from '../../core/failure.ts';
import { append, roll, valuesOf } from '../calls.ts';
import type { Host } from '../host.ts';
import { expectValues } from '../openings.ts';
import { AWAY, LOG, type Story } from '../story.ts';
import { isAcknowledged, withExpiredRuns } from './openings.ts';

export const STORAGE_SCENARIOS: Readonly<Record<string, (story: Story) => Promise<void>>> = {
  'an archived run fails a startup, and the owner replaces it': archivedRun,
  'an archived fence still fences the old owner': archivedFence,
  'an unfinished repair prevents the release': unfinishedRepair,
  'a slow check at shutdown leaves time for the release': slowAudit,
  'protected objects do not stop other deletions, and cost few requests': retention,
  'a returning node needs no space for a second copy': (story) => returningNode(story, 'bucket'),
  'a returning node reuses its segments under new uids': (story) => returningNode(story, 'disk'),
  'a returning node keeps its logs if the bucket lacks a run': unverifiedRun,
};

async function stoppedAfter(story: Story, value: string): Promise<Host> {
  const host = story.newHost();
  await story.finish(append(await story.start(host), LOG, value));
  await story.finish(host.stop(5_000));
  return host;
}

async function expectBadObject(story: Story, host: Host, problem: string): Promise<void> {
  const error = await story.start(host).catch((failure: Error) => failure);
  const isReported = error instanceof BadObjectError && error.message.endsWith(problem);
  demand(isReported, 'restorable', () => `a startup does not report that an object ${problem}`);
}

async function archivedRun(story: Story): Promise<void> {
  const host = await stoppedAfter(story, 'kept');
  await story.start(host);
  await story.stage.pass(5);
  story.store.archive(story.store.keys(RUNS));
  await expectBadObject(story, story.newHost(), 'is archived');
  await story.finish(host.stop(2_000));
  await expectValues(story, ['kept']);
}

async function archivedFence(story: Story): Promise<void> {
  const old = await story.start();
  await story.finish(append(old, LOG, 'first'));
  await story.start();
  story.store.archive(story.store.keys(PACKS));
  const isRead = await story.finish(
    old.logs.confirmedState({ log: LOG }).then(
      () => true,
      () => false,
    ),
  );
  demand(!isRead && !(await isAcknowledged(story, old, 'late')), 'one writer', () => 'a fenced owner serves');
}

async function unfinishedRepair(story: Story): Promise<void> {
  const host = await withExpiredRuns(story);
  const { owner } = host;
  const releases = story.store.keys(RELEASES).join();
  story.store.fate = ({ kind, key }) => (kind === 'create' && key.startsWith(RUNS) ? AWAY() : {});
  await story.finish(host.stop(2_000));
  const isReleased = story.store.keys(RELEASES).join() !== releases;
  demand(owner!.needsRepair && !isReleased, 'restorable', () => 'an incomplete bucket was released');
  story.store.fate = () => ({});
  await story.start(host);
  await story.finish(host.stop(2_000));
  await expectValues(story, ['kept']);
}

async function slowAudit(story: Story): Promise<void> {
  const host = story.newHost();
  await story.start(host);
  story.store.fate = ({ kind }) => (kind === 'list' ? { stallMs: 5_000 } : {});
  await story.finish(host.stop(2_000));
  demand(story.store.keys(RELEASES).length === 1, 'one owner', () => 'the prefix was not released');
}

async function retention(story: Story): Promise<void> {
  const { store } = story;
  story.limits = { ...story.limits, keepMs: 0 };
  store.retentionMs = 3_600_000;
  await stoppedAfter(story, 'first');
  const expired = store.keys(PACKS).filter((key) => store.objects.get(key)!.bytes.length > FENCE_SIZE);
  store.clockAheadMs += store.retentionMs / 2;
  await stoppedAfter(story, 'second');
  store.clockAheadMs += store.retentionMs / 2;
  const unusedRun = { bytes: Buffer.alloc(100), modifiedMs: store.nowMs };
  for (let i = 0; i < 12_000; i++) store.objects.set(runKey(1, i.toString(16).padStart(32, '0')), unusedRun);
  const host = story.newHost();
  const life = await story.start(host);
  await story.finish(append(life, LOG, 'third'));
  await story.finish(host.stop(5_000));
  demand(!expired.some((key) => store.objects.has(key)), 'cleanup', () => 'deletable packs remain');
  const { undeletedObjects, requests } = life.owner!.status;
  const problem = (): string => `${requests.delete} requests, ${undeletedObjects} objects reported`;
  demand(undeletedObjects >= 12_000 && requests.delete < 1_000, 'cleanup', problem);
  await expectValues(story, ['first', 'second', 'third']);
}

async function returningNode(story: Story, ack: 'bucket' | 'disk'): Promise<void> {
  story.limits = { ...story.limits, objectSize: 50_000, basePacks: 8 };
  const host = story.newHost();
  const life = await story.start(host, ack);
  const values = Array.from({ length: 40 }, (_, i) => `${i}`.padEnd(20_000, 'x'));
  for (const [i, value] of values.entries()) {
    await story.finish(append(life, LOG, value));
    if (i === 9) roll(life, LOG);
  }
  await story.stage.pass(3);
  story.store.fate = ({ sender }) => (sender === host.name ? AWAY() : {});
  for (let i = 0; i < 5; i++) append(life, LOG, 'never uploaded').catch(() => {});
  await story.stage.pass(1);
  host.kill();
  story.store.fate = () => ({});
  await stoppedAfter(story, 'of the successor');
  host.disk.totalBytes = host.disk.usedBytes + 300_000;
  const returned = await story.start(host).catch((error: Error) => {
    throw new Violation('start', error.message);
  });
  const found = await story.finish(valuesOf(returned, LOG));
  demand(found.join() === [...values, 'of the successor'].join(), 'I7', () => 'the log has other records');
  const [aside] = await story.finish(listSetAside(host.disk));
  demand(aside?.firstOffset === values.length, 'set aside', () => 'the divergent record was not set aside');
}

async function unverifiedRun(story: Story): Promise<void> {
  const host = await stoppedAfter(story, 'only on this disk');
  const successor = story.newHost();
  await story.finish(append(await story.start(successor), LOG, 'later'));
  successor.kill();
  for (const key of story.store.keys(RUNS)) story.store.objects.delete(key);
  await expectBadObject(story, host, 'is missing');
}

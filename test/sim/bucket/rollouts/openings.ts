// Scripted scenarios that run before the random rollouts, each on its own stage and with the default limits. Each
// throws a Violation if a rule does not hold.
import { FENCE_SIZE, PACKS, RUNS } from '../../../../src/features/bucket/format/objects.ts';
import type { AckKind } from '../../../../src/features/bucket/ports.ts';
import { listSetAside } from '../../../../src/replica/catch-up/set-aside.ts';
import { demand } from '../../core/failure.ts';
import { append } from '../calls.ts';
import type { Host, Life } from '../host.ts';
import { expectValues } from '../openings.ts';
import { AWAY, LOG, type Story } from '../story.ts';
import { Instance, type Release } from './instance.ts';

/** Longer than an owner trusts that a fence still exists. */
const LONG_PAUSE_SECONDS = 700;

export const ROLLOUT_OPENINGS: Readonly<Record<string, (story: Story) => Promise<void>>> = {
  'a silent owner that acknowledges from disk is replaced only by force': (story) =>
    silentOwner(story, 'disk', 'current'),
  'a silent owner on release 0.4 is replaced only by force': (story) => silentOwner(story, 'bucket', '0.4'),
  'a standby serves again within 15 s after a failed rollout': failedRollout,
  'an owner without clients hands the prefix over to a standby with clients': unusedOwner,
  'an outage of the store does not count as silence': outage,
  'a standby that loses the race for a released prefix stands by again': lostRace,
  'a paused owner is fenced although the fence has expired': expiredFence,
  'an owner whose packs have expired is fenced by a successor with lower numbers': lowerFence,
  'an idle owner repairs the bucket at its periodic check': periodicRepair,
  'an idle owner repairs the bucket at shutdown': repairAtShutdown,
};

export async function serving(story: Story, ack: AckKind = 'bucket', release?: Release): Promise<Instance> {
  const options = { ack, intervalMs: 100, limits: story.limits };
  const instance = new Instance(story.stage, story.newHost(), options, release).start();
  await expectWithin(story, 5, 'a new instance does not serve', () => instance.isServing);
  return instance;
}

export async function withStandby(
  story: Story,
  ack?: AckKind,
  release?: Release,
): Promise<[Instance, Instance]> {
  const standby = await serving(story);
  const owner = await serving(story, ack, release);
  await expectWithin(story, 15, 'a fenced node does not stand by', () => standby.standby !== null);
  return [owner, standby];
}

export async function expectWithin(
  story: Story,
  seconds: number,
  problem: string,
  holds: () => boolean,
): Promise<void> {
  await story.stage.pass(seconds, holds);
  demand(holds(), 'one owner', () => problem);
}

export function isAcknowledged(story: Story, life: Life, value: string): Promise<boolean> {
  const acknowledged = append(life, LOG, value).then(() => true);
  return story.finish(acknowledged.catch(() => false));
}

async function silentOwner(story: Story, ack: AckKind, release: Release): Promise<void> {
  const [owner, standby] = await withStandby(story, ack, release);
  owner.kill();
  await story.stage.pass(120);
  demand(
    standby.standby === 'blocked',
    'one owner',
    () => 'a standby has replaced an owner that may be alive',
  );
  await story.finish(standby.forceTakeover());
  await expectWithin(story, 10, 'deleting the marker does not force a takeover', () => standby.isServing);
}

async function failedRollout(story: Story): Promise<void> {
  const [owner, standby] = await withStandby(story);
  await story.finish(owner.stop());
  await expectWithin(story, 15, 'a standby ignores a clean shutdown', () => standby.isServing);
}

async function unusedOwner(story: Story): Promise<void> {
  const standby = await serving(story);
  const owner = await serving(story);
  owner.hasClients = false;
  await story.stage.pass(15);
  await expectWithin(story, 105, 'an owner without clients keeps the prefix', () => standby.isServing);
  await expectWithin(story, 5, 'the former owner does not stand by', () => owner.standby !== null);
}

async function outage(story: Story): Promise<void> {
  const [owner, standby] = await withStandby(story);
  await story.stage.pass(20);
  story.store.fate = AWAY;
  await story.stage.pass(90);
  story.store.fate = () => ({});
  await story.stage.pass(90);
  demand(owner.isServing && standby.takeovers === 1, 'one owner', () => 'a healthy owner was replaced');
}

async function lostRace(story: Story): Promise<void> {
  const [owner, standby] = await withStandby(story);
  story.store.fate = ({ kind, size, sender }) =>
    kind === 'create' && size === FENCE_SIZE && sender === standby.host.name ? { stallMs: 8_000 } : {};
  await story.finish(owner.stop());
  await story.stage.pass(4);
  const winner = await serving(story);
  await story.stage.pass(40);
  demand(
    winner.isServing && standby.takeovers === 1,
    'one owner',
    () => 'a standby has fenced an active owner',
  );
}

async function expiredFence(story: Story): Promise<void> {
  const paused = await story.start();
  await story.finish(append(paused, LOG, 'first'));
  paused.process.sleep();
  const host = story.newHost();
  const successor = await story.start(host);
  await story.finish(append(successor, LOG, 'second'));
  await story.finish(host.stop(2_000));
  await story.stage.pass(LONG_PAUSE_SECONDS);
  for (const key of story.store.keys(PACKS)) story.store.objects.delete(key);
  paused.process.wake();
  await story.stage.pass(1);
  const isAcked = await isAcknowledged(story, paused, 'too late');
  demand(!isAcked, 'one writer', () => 'a replaced owner has acknowledged a record');
  await expectValues(story, ['first', 'second']);
}

/** The bucket looks complete without its newest packs, so the successor cannot know that they existed. */
async function lowerFence(story: Story): Promise<void> {
  // With nothing left to delete, the owner writes no further base.
  story.limits = { ...story.limits, keepMs: 0 };
  const host = story.newHost();
  await story.finish(append(await story.start(host), LOG, 'in the base'));
  await story.finish(host.stop(2_000));
  const owner = await story.start(host);
  for (let i = 0; i < 10; i++) await story.finish(append(owner, LOG, 'in a pack'));
  owner.process.sleep();
  await story.stage.pass(LONG_PAUSE_SECONDS);
  owner.process.wake();
  await story.stage.pass(1);
  // This read confirms the ownership, which must not excuse the next write from its own check.
  await story.finish(owner.logs.confirmedState({ log: LOG }));
  for (const key of story.store.keys(PACKS)) story.store.objects.delete(key);
  const other = story.newHost();
  await story.finish(append(await story.start(other), LOG, 'of the successor'));
  const isAcked = await isAcknowledged(story, owner, 'too late');
  demand(!isAcked, 'one writer', () => 'two owners acknowledge records');

  await story.finish(host.stop(2_000));
  await story.finish(other.stop(2_000));
  void host.start({ ack: 'bucket', intervalMs: 100, limits: story.limits });
  await expectWithin(story, 400, 'the former owner does not take over', () => host.life !== null);
  const [aside] = await story.finish(listSetAside(host.disk));
  demand(aside?.firstOffset === 1, 'set aside', () => 'the only copy of the expired records was deleted');
}

/** Returns the host of an idle owner whose runs have been deleted. */
export async function withExpiredRuns(story: Story): Promise<Host> {
  const host = story.newHost();
  await story.finish(append(await story.start(host), LOG, 'kept'));
  await story.finish(host.stop(2_000));
  await story.start(host);
  await story.stage.pass(5);
  for (const key of story.store.keys(RUNS)) story.store.objects.delete(key);
  return host;
}

async function periodicRepair(story: Story): Promise<void> {
  story.limits = { ...story.limits, auditMs: 20_000 };
  const host = await withExpiredRuns(story);
  await story.stage.pass(25);
  host.kill();
  await expectValues(story, ['kept']);
}

async function repairAtShutdown(story: Story): Promise<void> {
  const host = await withExpiredRuns(story);
  await story.finish(host.stop(2_000));
  await expectValues(story, ['kept']);
}

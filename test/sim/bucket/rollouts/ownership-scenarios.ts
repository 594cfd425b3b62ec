// Scripted scenarios for handovers and pauses. Each throws a Violation if a rule does not hold.
import { FENCE_SIZE, PACKS } from '../../../../src/features/bucket/format/objects.ts';
import { demand } from '../../core/failure.ts';
import { append, valuesOf } from '../calls.ts';
import type { Life } from '../host.ts';
import { LOG, type Story } from '../story.ts';
import { expectWithin, withStandby } from './openings.ts';

export const OWNERSHIP_SCENARIOS: Readonly<Record<string, (story: Story) => Promise<void>>> = {
  'an owner whose clients have left hands over, although it keeps uploading': clientsLeave,
  'an owner stays while a subscription is open, and after the standby has died': ownerStays,
  'two instances with infrequent clients stop handing over': infrequentClients,
  'a node at 160 ms from the store takes over from a busy owner': (story) => distantStarter(story, 160, 15),
  'a node at 1 s from the store takes over from a busy owner': (story) => distantStarter(story, 1_000, 45),
  'pauses take at most a third of the time, and end after the starter dies': limitedPauses,
  'an owner that acknowledges from disk does not pause': diskOwner,
};

/** Appends from inside the process, like a cron. Returns a list that collects the acknowledged values. */
function keepAppending(life: Life, pauseMs: number): string[] {
  const values: string[] = [];
  const next = async (): Promise<void> => {
    await append(life, LOG, `${values.length}`);
    values.push(`${values.length}`);
    life.process.later(pauseMs * 1000, () => life.isStopping || next().catch(() => {}));
  };
  next().catch(() => {});
  return values;
}

async function expectAll(story: Story, life: Life, values: readonly string[]): Promise<void> {
  const found = await story.finish(valuesOf(life, LOG));
  demand(values.length > 0 && values.every((value, i) => found[i] === value), 'I7', () => 'a record is lost');
}

async function clientsLeave(story: Story): Promise<void> {
  story.store.retentionMs = Infinity;
  const [owner, standby] = await withStandby(story, story.stage.prng.pick(['bucket', 'disk']));
  story.store.latencyMs = [75, 75];
  const values = keepAppending(owner.host.life!, 2_000);
  await story.stage.pass(80);
  demand(owner.isServing, 'one owner', () => 'an owner with clients has handed over');
  owner.hasClients = false;
  await expectWithin(story, 90, 'an owner without clients keeps the prefix', () => standby.isServing);
  await expectAll(story, standby.host.life!, values);
}

async function ownerStays(story: Story): Promise<void> {
  const [owner, standby] = await withStandby(story);
  let isSubscribed = true;
  owner.hasClients = false;
  owner.host.owner!.hasOpenRequests = () => isSubscribed;
  await story.stage.pass(90);
  isSubscribed = false;
  standby.kill();
  await story.stage.pass(90);
  demand(owner.isServing && owner.takeovers === 1, 'one owner', () => 'the owner has handed over');
}

async function infrequentClients(story: Story): Promise<void> {
  const instances = await withStandby(story);
  for (const instance of instances) instance.hasClients = false;
  for (let i = 0; i < 12; i++) {
    instances[i % 2]!.host.owner?.noteClient();
    await story.stage.pass(90);
  }
  const handovers = instances[0].takeovers + instances[1].takeovers - 2;
  const owners = instances.filter(({ isServing }) => isServing).length;
  demand(handovers <= 2 && owners === 1, 'one owner', () => `${handovers} handovers, ${owners} owners`);
}

async function distantStarter(story: Story, roundTripMs: number, seconds: number): Promise<void> {
  story.store.latencyMs = [10, 10];
  const values = keepAppending(await story.start(), 1);
  const host = story.newHost();
  story.store.roundTripMs.set(host.name, roundTripMs);
  void host.start({ ack: 'bucket', intervalMs: 100, limits: story.limits });
  await expectWithin(story, seconds, 'a distant node does not take over', () => host.life !== null);
  await expectAll(story, host.life!, values);
}

/** Starts a busy owner, and a node whose fences always arrive too late. */
async function withLosingStarter(story: Story, ack: 'bucket' | 'disk') {
  const [owner, starter] = [story.newHost(), story.newHost()];
  keepAppending(await story.start(owner, ack), 500);
  const pauses: { atMs: number; ms: number }[] = [];
  owner.onLogged = (_level, event, { ms }) => {
    if (event.startsWith('pausing uploads')) pauses.push({ atMs: story.stage.nowMs, ms: Number(ms) });
  };
  story.store.fate = ({ key, size }) =>
    key.startsWith(PACKS) && size === FENCE_SIZE ? { stallMs: 11_000 } : {};
  void starter.start({ ack, intervalMs: 100, limits: story.limits });
  await story.stage.pass(60);
  starter.kill();
  return pauses;
}

async function limitedPauses(story: Story): Promise<void> {
  const pauses = await withLosingStarter(story, 'bucket');
  const expiryMs = story.stage.nowMs + 21_000;
  await story.stage.pass(50);
  const isLimited = pauses.every(
    ({ atMs, ms }, i) => atMs < expiryMs && atMs + 3 * ms <= (pauses[i + 1]?.atMs ?? Infinity),
  );
  demand(pauses.length > 1 && isLimited, 'limited pauses', () => `the pauses were ${JSON.stringify(pauses)}`);
}

async function diskOwner(story: Story): Promise<void> {
  const pauses = await withLosingStarter(story, 'disk');
  demand(pauses.length === 0, 'I7', () => 'the owner has acknowledged records while its uploads were paused');
}

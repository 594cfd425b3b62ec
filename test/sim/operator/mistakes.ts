// What an operator does on a bad day. Each of these makes two histories meet, and must end as the rules say: the
// right one gives way and acks nothing from then on, and no member of the healthy cluster is stopped.
import { ownUid } from '../../../src/node/cluster/belonging.ts';
import { LogFiles } from '../../../src/node/logs/files.ts';
import { readIdentity } from '../../../src/node/identity.ts';
import { becomeRestored, planRecovery } from '../../../src/node/recover.ts';
import { SimDisk } from '../../support/sim-disk.ts';
import { DiskStalls } from '../node/disk-stalls.ts';
import { createLog, type Day, joinEmpty, remove } from './chores.ts';
import { SECOND_US, type Site } from './site.ts';

/** A stopped node's directory, for commands that work without a server. */
function offline(media): SimDisk {
  const disk = new SimDisk();
  disk.media = media.copy();
  return disk;
}

const idsOf = (site: Site) => () => site.prng.bytes(16).toString('hex');

/** What `sidelog restore` makes of a backup of this directory. */
async function restored(site: Site, media): Promise<SimDisk> {
  const source = offline(media);
  const { clusterId } = await readIdentity(source);
  await new LogFiles(source).discard(ownUid(clusterId));
  for (const name of await source.list('')) if (name !== 'logs') await source.removeTree(name);
  await becomeRestored(source, true, idsOf(site));
  return source;
}

/** A node that must ack nothing is asked to, also after a start at which no other node reaches it. */
async function tempt({ site, apps }: Day, node): Promise<void> {
  const append = () => apps.withLink(node, (link, done) => apps.append(link, 'default', done));
  await append();
  await site.pass(SECOND_US);
  // An isolated node knows of its retirement only from its disk, so the write must end before a power cut.
  const stalls = DiskStalls.of(site.scheduler);
  await site.until(() => (stalls?.hasStalledWithin(SECOND_US / 10) ? 'a disk stalls' : ''));
  await site.stop(node);
  const reconnect = site.isolate([node]);
  site.start(node, 'barred');
  await site.pass(4 * SECOND_US);
  await append();
  reconnect();
}

async function copyOfStopped({ site }: Day, node) {
  await site.stop(node, 'stop');
  const media = node.disk.media.copy();
  site.start(node, 'member');
  await site.ready(node);
  return media;
}

export const MISTAKES: Record<string, (day: Day) => Promise<void>> = {
  async 'a backup restored into one member'(day) {
    const { site } = day;
    const node = site.prng.pick(site.members);
    const backup = await restored(site, await copyOfStopped(day, node));
    await site.allIsWell();
    await site.stop(node);
    node.mount(backup.media);
    site.start(node, 'barred');
    await site.pass(SECOND_US / 4);
    await day.apps.withLink(node, (link, done) => day.apps.append(link, 'default', done));
    await site.retired(node);
    await tempt(day, node);
    await joinEmpty(day, node);
  },

  async 'a wiped node that starts first, without --join'(day) {
    const { site } = day;
    await site.allIsWell();
    const [node, ...others] = site.prng.shuffle(site.members);
    for (const each of site.members) await site.stop(each);
    node.wipe();
    site.start(node, 'stray', 'no-join');
    await site.ready(node);
    await site.pass(site.prng.next(3 * SECOND_US));
    for (const other of others) site.start(other, 'member');
    await site.retired(node);
    await tempt(day, node);
    await joinEmpty(day, node);
  },

  async 'a removed node that comes back'(day) {
    const { site } = day;
    await site.allIsWell();
    const node = site.prng.pick(site.members);
    if (!(await remove(day, node))) return;
    await site.pass(site.prng.next(10 * SECOND_US));
    site.start(node, 'barred');
    await site.retired(node);
    await tempt(day, node);
    await joinEmpty(day, node);
  },

  async 'a volume set back to a snapshot'(day) {
    const { site } = day;
    const node = site.prng.pick(site.members);
    const snapshot = await copyOfStopped(day, node);
    await site.allIsWell();
    await site.stop(node);
    node.mount(snapshot);
    site.start(node, 'barred');
    await site.pass(site.prng.between(1, 8) * SECOND_US);
    await joinEmpty(day, node);
  },

  async 'a recovery, after which the others come back'(day) {
    const { site, apps } = day;
    // With nothing under way, the survivor has all that was acked of the logs that it holds.
    apps.isPaused = true;
    await site.until(() => (apps.underWay === 0 ? '' : 'an append gets no answer'));
    await site.allIsWell();
    await site.nobodyLags();
    const [survivor, ...others] = site.prng.shuffle(site.members);
    for (const node of site.members) await site.stop(node);
    const disk = offline(survivor.disk.media);
    const nowMs = survivor.clock.wallMs();
    const recovery = await planRecovery({ disk, newId: idsOf(site), nowMs, yieldTurn: async () => {} });
    await recovery.carryOut();
    survivor.mount(disk.media);
    for (const node of others) site.roles.delete(node);
    site.start(survivor, 'member');
    await site.ready(survivor);
    for (const log of recovery.lost) {
      apps.acked.delete(log);
      await createLog(day, log);
    }
    apps.isPaused = false;
    for (const node of others) site.start(node, 'stray');
    for (const node of others) await site.retired(node);
    await tempt(day, others[0]);
    for (const node of others) await joinEmpty(day, node);
    await site.allIsWell();
  },
};

/** Before the cluster is installed, its first two hosts have held another one, which leads by its first node. */
export async function makeLeftover({ site }: Day) {
  const [first, second] = site.nodes;
  site.start(first, 'member', 'no-join');
  await site.ready(first);
  site.start(second, 'member', 0);
  await site.ready(second);
  for (const node of [first, second]) await site.stop(node, 'stop');
  const { media } = first.disk;
  for (const node of [first, second]) node.wipe();
  site.roles.clear();
  return media;
}

/** It calls the second node of the healthy cluster by name and address, and has a leader. */
export async function startLeftover({ site }: Day, media): Promise<void> {
  await site.allIsWell();
  const host = site.spares.at(-1);
  host.mount(media);
  site.start(host, null, 'no-join');
  await site.pass(5 * SECOND_US);
  await site.stop(host);
}

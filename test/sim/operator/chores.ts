// What an operator does on an ordinary day. After each step it waits for nothing but what the product tells
// it (ready, all is well, a command that succeeds), and whatever that called safe must lose no acked record.
import { ErrorCode } from '../../../src/wire/errors.ts';
import { createLogRequest, createLogResponse, removeNodeRequest } from '../../../src/wire/messages.ts';
import { Durability, Op } from '../../../src/wire/ops.ts';
import type { Apps } from './apps.ts';
import { SECOND_US, type Site } from './site.ts';

export interface Day {
  readonly site: Site;
  readonly apps: Apps;
}

const NO_ANSWER = { read: () => null };

/** The three ways to a cluster of three. */
export async function install(day: Day): Promise<void> {
  const { site, apps } = day;
  const [first, ...others] = site.nodes.slice(0, 3);
  const way = site.prng.pick(['together', 'by joining the first', 'from a single node']);
  site.say(`installs a cluster: ${way}`);
  if (way !== 'together') {
    site.start(first, 'member', way === 'from a single node' ? 'single' : 'no-join');
    await site.ready(first);
    await createLog(day, 'default');
    apps.begin();
    await site.pass(5 * SECOND_US);
  }
  if (way === 'from a single node') await site.stop(first);
  const flags = way === 'by joining the first' ? 0 : 3;
  for (const node of site.prng.shuffle([first, ...others])) site.start(node, 'member', flags);
  for (const node of site.members) await site.ready(node);
  await createLog(day, 'default');
  if (way === 'together') apps.begin();
  await createLog(day, 'orders');
  await site.pass(15 * SECOND_US);
}

export async function createLog({ site, apps }: Day, log: string): Promise<void> {
  const limits = { intervalMs: 0, retainBytes: 0, retainMs: 0, segmentBytes: 0, compressions: 0 };
  const request = { log, durability: Durability.FSYNC, replication: 0, ...limits };
  await site.until(async () => {
    const outcome = await apps.command(Op.CREATE_LOG, createLogRequest, request, createLogResponse);
    const isThere = outcome?.ok || outcome?.code === ErrorCode.LOG_EXISTS;
    return isThere ? '' : `${log} cannot be made: ${outcome?.error.message}`;
  });
  if (!apps.acked.has(log)) apps.acked.set(log, new Map());
}

/** Starts the node with an empty directory, and waits until it is ready. */
export async function joinEmpty({ site }: Day, node): Promise<void> {
  await site.stop(node);
  node.wipe();
  site.start(node, 'member', site.prng.pick([0, 3]));
  if (site.prng.chance(0.25)) {
    // A restart while it joins or is filled must not make it ready any sooner.
    await site.pass(site.prng.next(3 * SECOND_US));
    await site.stop(node);
    site.start(node, 'member');
  }
  await site.ready(node);
}

/** Asks whether a node may go, stops it, and removes it. One that is refused then is started again. */
export async function remove({ site, apps }: Day, node): Promise<boolean> {
  if (!(await site.mayGo(node))) return false;
  await site.stop(node);
  let refusal = '';
  await site.until(async () => {
    await site.pass(SECOND_US);
    const request = { node: node.name, flags: 0 };
    const outcome = await apps.command(Op.REMOVE_NODE, removeNodeRequest, request, NO_ANSWER);
    refusal = outcome?.ok ? '' : (outcome?.error.message ?? 'no answer');
    const isDecided = refusal === '' || outcome?.code === ErrorCode.INVALID_ARGUMENT;
    return isDecided ? '' : `the removal of ${node.name} is not decided: ${refusal}`;
  });
  // An attempt whose answer was lost may have removed it.
  if (refusal === '' || /no node has this name/.test(refusal)) return site.roles.delete(node);
  site.say(`may not remove ${node.name}: ${refusal}`);
  site.start(node, 'member');
  await site.ready(node);
  return false;
}

const someMembers = ({ prng, members }: Site) => prng.shuffle(members).slice(0, prng.pick([1, 3, 7]));

export const CHORES: Record<string, (day: Day) => Promise<void>> = {
  async 'rolling restart'({ site }) {
    for (const node of someMembers(site)) {
      await site.stop(node);
      site.start(node, 'member');
      await site.ready(node);
    }
  },

  async 'restart of all at once'({ site }) {
    for (const node of site.members) await site.stop(node);
    for (const node of site.members) site.start(node, 'member');
    for (const node of site.members) await site.ready(node);
  },

  async growth(day) {
    if (day.site.members.length < 5) await joinEmpty(day, day.site.prng.pick(day.site.spares));
  },

  async 'new disks'(day) {
    const nodes = someMembers(day.site);
    if (!(await day.site.mayGo(nodes[0]))) return;
    // From here on as an orchestrator, which knows nothing but readiness.
    for (const node of nodes) await joinEmpty(day, node);
  },

  async 'new hosts'(day) {
    const { site } = day;
    const isNewFirst = site.prng.chance(0.5);
    for (const node of someMembers(site)) {
      const spare = site.prng.pick(site.spares);
      if (isNewFirst) await joinEmpty(day, spare);
      const isRemoved = await remove(day, node);
      if (!isNewFirst && isRemoved) await joinEmpty(day, spare);
      if (site.spares.length < 2) return;
    }
  },

  async shrinking(day) {
    const { site } = day;
    // One removal right behind the other: it is for the product to say when that is too much.
    for (const node of site.prng.shuffle(site.members).slice(site.prng.between(1, 3)))
      await remove(day, node);
    await site.pass(site.prng.next(3 * SECOND_US));
    const node = site.prng.pick(site.members);
    if (await site.mayGo(node)) await joinEmpty(day, node);
    while (site.members.length < 3) await joinEmpty(day, site.prng.pick(site.spares));
  },

  async 'swapped directories'({ site }) {
    const pair = site.prng.shuffle(site.members).slice(0, 2);
    for (const pauseUs of [site.prng.between(1, 8) * SECOND_US, 0]) {
      for (const node of pair) await site.stop(node);
      const [first, second] = pair.map(({ disk }) => disk.media);
      pair[0].mount(second);
      pair[1].mount(first);
      for (const node of pair) site.start(node, 'member');
      await site.pass(pauseUs);
    }
    for (const node of pair) await site.ready(node);
    await site.allIsWell();
  },
};

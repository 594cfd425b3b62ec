// Checks that the nodes recover by themselves from damage that leaves a good copy of everything.
import type { LogSlot } from '../../../src/node/logs/opener.ts';
import { LogState } from '../../../src/segment/log-options.ts';
import { replicaOf } from '../cluster.ts';
import { demand } from '../core/failure.ts';
import type { SimNode } from '../node/sim-node.ts';
import { type Apps, whyFailed } from './apps.ts';
import { entriesOf, type Layout, readableLayout } from './layout.ts';
import type { Ledger } from './ledger.ts';
import type { Site } from './site.ts';

export async function acceptsAppends(site: Site, apps: Apps, ledger: Ledger): Promise<void> {
  await site.until('availability', async () => {
    const why = whyFailed(await apps.append(site.prng.pick(site.nodes), ledger));
    return why && `${ledger.name} accepts no record: ${why}${describeReplicas(site, ledger.uid)}`;
  });
}

/** Reads the log at one node, from its start to the end that clients know. */
export async function servesEverything(site: Site, apps: Apps, node: SimNode, ledger: Ledger): Promise<void> {
  const { name, end, trimmed } = ledger;
  let offset = 0;
  await site.until('readable', async () => {
    do {
      offset = Math.max(offset, ledger.trimAsked);
      const outcome = await apps.read(node, ledger, offset);
      if (!outcome?.ok) return `${node.name} does not serve ${name} at ${offset}: ${whyFailed(outcome)}`;
      const { next, logStart, committedEnd } = outcome.value;
      demand(committedEnd >= end, 'silent loss', () => `${name} ends at ${committedEnd} instead of ${end}`);
      demand(
        logStart >= trimmed,
        'revived',
        () => `${name} starts at ${logStart} after a trim to ${trimmed}`,
      );
      if (next === offset && offset < end) return `${node.name} returns nothing of ${name} at ${offset}`;
      offset = next;
    } while (offset < end);
    return '';
  });
}

/** Waits until every replica is a voter again, and its files have every entry that any replica has now. */
export async function filesAreComplete(site: Site, uids: readonly string[]): Promise<void> {
  for (const uid of uids) {
    const committed = Math.max(...site.nodes.map((node) => replicaOf(node, uid)?.commitIndex ?? 0));
    await site.until('repair', () => {
      restartAfterFailedWrites(site);
      const why = site.isSingle ? '' : site.cluster.unfinished();
      const gaps = site.nodes.map((node) => whyIncomplete(site, node, uid, committed));
      const first = gaps.find((gap) => gap !== '') ?? why;
      return first && `${first}${describeReplicas(site, uid)}`;
    });
    const layouts = site.nodes.map(({ disk }) => readableLayout(disk.media, uid));
    demandEqualEntries(layouts, committed);
  }
}

/** A write to an unreadable block stops its replica until the operator restarts the node. */
function restartAfterFailedWrites(site: Site): void {
  for (const node of site.nodes) {
    const isStopped = ({ uid, replica }: LogSlot): boolean =>
      replica?.log.state === LogState.FAILED &&
      node.disk.media.files().some(([path, file]) => path.includes(uid) && file.unreadable.size > 0);
    if (!node.listening || !node.node!.replicas.slots().some(isStopped)) continue;
    site.counters.diskErrors++;
    node.stop();
  }
}

function whyIncomplete({ isSingle }: Site, { name, disk }: SimNode, uid: string, committed: number): string {
  const { segments } = readableLayout(disk.media, uid);
  if (segments.length === 0) return `${name} has no segment of ${uid}`;
  for (const [i, { path, firstIndex, hasValidHead, slots, entries }] of segments.entries()) {
    // After a trim, only another replica knows the entry that the oldest head describes.
    const isBeyondRepair = isSingle && i === 0 && firstIndex > 1;
    if ((!hasValidHead || slots.length === 0) && !isBeyondRepair)
      return `${name} has a damaged head in ${path}`;
    const next = firstIndex + entries.length;
    const end = entries.at(-1)?.end ?? 0;
    const isShort = next < (segments[i + 1]?.firstIndex ?? committed + 1);
    if (isShort || (end > 0 && slots.some(({ markedEnd }) => markedEnd > end))) {
      return `${name} lacks entry ${next} in ${path}`;
    }
  }
  return '';
}

function demandEqualEntries(layouts: readonly Layout[], committed: number): void {
  const checksums = new Map<number, number>();
  for (const { index, checksum, path } of layouts.flatMap(entriesOf)) {
    if (index > committed) continue;
    demand((checksums.get(index) ?? checksum) === checksum, 'I4', () => `entry ${index} differs in ${path}`);
    checksums.set(index, checksum);
  }
}

function describeReplicas({ nodes }: Site, uid: string): string {
  const lines = nodes.map((node) => {
    const replica = replicaOf(node, uid);
    if (replica === null) return `${node.name}: not open ${node.node?.replicas.get(uid)?.failure ?? ''}`;
    const { log, group, commitIndex } = replica;
    const damage = log.damage.map(({ firstIndex, lastIndex }) => `${firstIndex}..${lastIndex}`);
    const role = `${group.core.role}, ${group.core.serving}, state ${log.state}`;
    return `${node.name}: ${role}, committed ${commitIndex} of ${log.lastIndex}, damage [${damage}]`;
  });
  return `\n  ${lines.join('\n  ')}`;
}

// Warns if one prefix has been used with both `--bucket` and `--bucket-pool`. The two modes use different keys, so
// neither would notice the records that the other has left.
import type { LogEvent } from '../../replica/context.ts';
import { unlessStoreError } from '../bucket/errors.ts';
import { PACKS } from '../bucket/format/objects.ts';
import type { ObjectStore } from '../bucket/store.ts';
import { listInstances } from './markers.ts';

export async function warnOfPool(store: ObjectStore, logEvent: LogEvent): Promise<void> {
  const instances = (await listInstances(store).catch(unlessStoreError)) ?? [];
  if (instances.length === 0) return;
  logEvent('warn', 'prefix also holds a pool', {
    bucket: store.url,
    instances: instances.length,
    effect: "a node with --bucket does not deliver the backlog of the pool's instances",
    remedy: 'run "sidelog bucket drain" on this prefix with the forwards of the pool',
  });
}

export async function warnOfNode(store: ObjectStore, logEvent: LogEvent): Promise<void> {
  const packs = (await store.list(PACKS, undefined, 1).catch(unlessStoreError)) ?? [];
  if (packs.length === 0) return;
  logEvent('warn', 'prefix also holds a node', {
    bucket: store.url,
    effect: 'a pool neither serves nor delivers the records of a node that used --bucket',
    remedy:
      'run a node with --bucket until its backlog is delivered, then delete packs/, runs/ and bases/ there',
  });
}

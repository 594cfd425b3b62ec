// The production ports for the pool logic, used by a pool instance and by `bucket drain`.
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ObjectStore } from '../../features/bucket/store.ts';
import { nodeNameOf } from '../../features/pool/markers.ts';
import type { PoolPorts } from '../../features/pool/ports.ts';
import type { LogEvent } from '../../replica/context.ts';
import type { Settings } from '../../start/config.ts';
import { storeAt } from '../bucket.ts';
import { DiskProgress } from '../disk-progress.ts';
import { Adopted } from './adopted.ts';

const ID_SIZE = 8;

/** Adopted nodes get their directories in `folder`. */
export function poolPorts(
  store: ObjectStore,
  settings: Settings,
  folder: string,
  logEvent: LogEvent,
  diskProgress: DiskProgress = new DiskProgress(),
): PoolPorts {
  const newId = (): string => randomBytes(ID_SIZE).toString('hex');
  return {
    store,
    logEvent,
    newId,
    clockMs: () => performance.now(),
    sleep: (ms, signal) => sleep(ms, undefined, { signal }).catch(() => undefined),
    async adopt(instance, { url }, signal) {
      const own = {
        ...settings,
        nodeName: nodeNameOf(instance),
        dataDir: join(folder, `adopted-${newId()}`),
      };
      const node = new Adopted(own, await storeAt(url), diskProgress, (level, event, fields) =>
        logEvent(level, event, { adopted: instance, ...fields }),
      );
      await node.open(signal);
      return node;
    },
  };
}

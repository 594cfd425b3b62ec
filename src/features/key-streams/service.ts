// The entry point of streams under a key: the handlers of their ops. The implementation (streams.ts) is loaded at
// first use.
import type { LogReplica } from '../../replica/replica.ts';
import { handler } from '../../serve/request.ts';
import type { NodeService } from '../../serve/service.ts';
import { sourcesOf } from '../../serve/permissions/sources.ts';
import type { KeyIndexService } from '../key-index/service.ts';
import { CHANGE_KEY_STREAM, type ChangeRequest, READ_KEY_STREAM } from './operations.ts';
import type { KeyStreams } from './streams.ts';

export class KeyStreamService {
  /** Null until the first use. */
  streams: KeyStreams | null = null;
  readonly #service: NodeService;
  readonly #keyIndex: KeyIndexService;

  constructor(service: NodeService, keyIndex: KeyIndexService) {
    this.#service = service;
    this.#keyIndex = keyIndex;
    service.directHandlers.set(CHANGE_KEY_STREAM.op, {
      permission: 'produce',
      accepts: (replica) => this.streams !== null && sourcesOf(replica).length === 0,
      run: (replica, fields: ChangeRequest, deadlineMs) => this.streams!.change(replica, fields, deadlineMs),
    });
    service.addHandlers({
      ...handler(CHANGE_KEY_STREAM, async ({ client, op, id, fields }, replica, deadlineMs) => {
        // A response reveals whether a key exists, and the keys of dead letters belong to their sources.
        if (!sourcesOf(replica).every((log) => service.allow(client, op, id, log, 'read'))) return undefined;
        return await (this.streams ?? (await this.#load(replica))).change(replica, fields, deadlineMs);
      }),
      ...handler(READ_KEY_STREAM, async ({ client, id, fields }, replica) => {
        (this.streams ?? (await this.#load(replica))).read(client, id, replica, fields);
        return undefined;
      }),
    });
  }

  /** Keeps the log open while the code is loaded. */
  async #load(replica: LogReplica): Promise<KeyStreams> {
    replica.pin();
    try {
      const { KeyStreams } = await import('./streams.ts');
      const indexes = await this.#keyIndex.load();
      this.streams ??= new KeyStreams(this.#service, indexes);
      return this.streams;
    } finally {
      replica.unpin();
    }
  }
}

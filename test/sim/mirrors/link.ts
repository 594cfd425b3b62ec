// The link from one process of a gateway to a simulated hub. It replaces src/features/forwards/targets/sidelog.ts.
import { ForwardError } from '../../../src/features/forwards/retries.ts';
import type { SendRequest, SessionUpstream } from '../../../src/features/forwards/upstream.ts';
import { Reader, Writer } from '../../../src/wire/bytes.ts';
import type { Layout } from '../../../src/wire/layout.ts';
import { putPositionRequest } from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { App } from '../delivery/app.ts';
import type { Installation, Stage } from '../delivery/stage.ts';
import type { SimProcess } from '../node/process.ts';

export interface LinkWatcher {
  isCut(): boolean;
  /** The mirror allows the hub to delete the records before `offset`. */
  reported(log: string, offset: number): void;
  responded?(): void;
}

const RAW = {
  write: (w: Writer, bytes: Buffer) => w.raw(bytes),
  read: (r: Reader) => r.rest(),
} as Layout<Buffer>;

export class HubLink implements SessionUpstream {
  readonly #app: App;
  readonly #process: SimProcess;
  readonly #watcher: LinkWatcher;

  constructor(stage: Stage, hub: Pick<Installation, 'nodes'>, process: SimProcess, watcher: LinkWatcher) {
    this.#app = new App(stage, `${process.name}>hub`, hub.nodes);
    this.#process = process;
    this.#watcher = watcher;
  }

  session(work: (send: SendRequest) => Promise<void>): Promise<void> {
    const { link } = this.#app;
    const { machine } = link;
    const requireConnection = (): void => {
      if (!link.ready || link.machine !== machine || this.#watcher.isCut())
        throw new ForwardError('retrying', 'the link is cut');
    };
    return work(async (op, write) => {
      requireConnection();
      const payload = new Writer();
      write(payload);
      if (op === Op.PUT_POSITION) {
        const { log, offset } = putPositionRequest.read(new Reader(payload.view()));
        this.#watcher.reported(log, offset);
      }
      const outcome = await this.#app.call(op, RAW, payload.view(), RAW);
      await new Promise<void>((resolve) => this.#process.later(0, resolve));
      requireConnection();
      this.#watcher.responded?.();
      if (outcome.ok) return [outcome.value];
      if (outcome.retriable) link.leave();
      throw outcome.error;
    });
  }

  close(): void {
    this.#app.link.close();
  }
}

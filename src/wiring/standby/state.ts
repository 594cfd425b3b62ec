// The state of a process with `--bucket` that outlasts its nodes. The ports, the health check, the signal handlers
// and `--exit-with-parent` all use it, so a standby behaves the same whether or not its process has served before.
import { ProbePort } from '../../http/probe-port.ts';
import { MainPort } from '../../tls/main-port.ts';
import type { Links } from '../links.ts';

export class StandbyState {
  readonly #stopping = new AbortController();
  readonly mainPort = new MainPort(this.#stopping.signal);
  readonly probes = new ProbePort(this.#stopping.signal);
  /** Opened by the first startup, with `--link-listen`. */
  links: Links | null = null;
  /** True from the loss of the bucket, or from a startup as a standby, until a node serves. */
  isStandby = false;

  get stopSignal(): AbortSignal {
    return this.#stopping.signal;
  }

  get isStopping(): boolean {
    return this.#stopping.signal.aborted;
  }

  /** No further node starts. Each port closes as soon as no node uses it. */
  stop(): void {
    this.#stopping.abort();
  }
}

// Writers that keep a number of appends in flight at one node, and the check that each of them makes progress.
import { ClientLink } from '../clients/link.ts';
import { demand } from '../core/failure.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { Apps } from '../operator/apps.ts';
import { SECOND_US, type Site } from '../operator/site.ts';

const RETRY_US = 50_000;
/** Below the timeout of an append. An expired append frees its memory, which would hide a deadlock. */
const PAUSE_US_MAX = 1.5 * SECOND_US;

export class SaturatingWriter {
  readonly #site: Site;
  readonly #apps: Apps;
  readonly #link: ClientLink;
  readonly #log: string;
  readonly #depth: number;
  #inFlight = 0;
  #ackedUs: number;

  constructor(site: Site, apps: Apps, name: string, node: SimNode, log: string) {
    this.#site = site;
    this.#apps = apps;
    this.#log = log;
    this.#depth = site.prng.pick([8, 32, 64]);
    this.#ackedUs = site.scheduler.nowUs;
    const events = { ready: () => this.#fill(), lost: () => {} };
    this.#link = new ClientLink(site, name, site.prng.fork(), () => [node], events);
  }

  checkProgress(): void {
    const pauseUs = this.#site.scheduler.nowUs - this.#ackedUs;
    const { name, node } = this.#link;
    const what = () =>
      `${name} has had no append to ${this.#log} acked through ${node?.name} for ${pauseUs} us`;
    demand(pauseUs <= PAUSE_US_MAX, 'progress', what);
  }

  #fill(): void {
    while (this.#link.ready && !this.#apps.isPaused && this.#inFlight < this.#depth) {
      this.#inFlight++;
      this.#apps.append(this.#link, this.#log, (isAcked) => {
        const { scheduler } = this.#site;
        this.#inFlight--;
        if (isAcked) this.#ackedUs = scheduler.nowUs;
        scheduler.after(isAcked ? 1 : RETRY_US, () => this.#link.deliver(() => this.#fill()));
      });
    }
  }
}

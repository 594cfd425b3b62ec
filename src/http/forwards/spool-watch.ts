// Reports the requests that the spool rejected. The sender usually cannot report them, because an exporter drops
// rejected data.
//
// Invariant: memory use and log output are bounded whatever clients send. Only forwarded logs are counted
// separately.
import type { ForwardSettings } from '../../features/forwards/settings.ts';
import { excerpt } from '../../text/lines.ts';
import type { Logger } from '../../text/logger.ts';
import { type SpoolSettings, spoolSettingsOfAll } from '../../wire/forwards/spooled.ts';
import type { HttpError } from '../http-error.ts';
import type { SpoolRefusals } from '../../monitor/reports/forwards.ts';

const SPOOL_URL = /^\/v1\/spool\/([^/?]*)/;
const LINE_EVERY_MS = 60_000;

interface Refusals {
  /** The log name. All logs without a forward share the name ''. */
  readonly log: string;
  readonly status: number;
  count: number;
  toldAtMs: number;
}

export class SpoolWatch {
  readonly #logger: Logger;
  readonly #clockMs: () => number;
  readonly #settings = new Map<string, SpoolSettings>();
  readonly #refusals = new Map<string, Refusals>();

  constructor(forwards: readonly ForwardSettings[], logger: Logger, clockMs = () => performance.now()) {
    this.#logger = logger;
    this.#clockMs = clockMs;
    for (const { log } of forwards) {
      const ofLog = forwards.filter((forward) => forward.log === log);
      this.#settings.set(log, spoolSettingsOfAll(ofLog.map(({ spool }) => spool)));
    }
  }

  /** Returns undefined for a log without a forward. */
  settingsOf(log: string): SpoolSettings | undefined {
    return this.#settings.get(log);
  }

  /** Counts a rejected request. Requests that were not for the spool are ignored. */
  refused(url: string, { status, message }: HttpError): void {
    const named = SPOOL_URL.exec(url)?.[1];
    if (named === undefined) return;
    const log = this.#settings.has(named) ? named : '';
    const key = `${status} ${log}`;
    const refusals = this.#refusals.get(key) ?? { log, status, count: 0, toldAtMs: -Infinity };
    this.#refusals.set(key, refusals);
    refusals.count++;
    const nowMs = this.#clockMs();
    if (nowMs - refusals.toldAtMs < LINE_EVERY_MS) return;
    refusals.toldAtMs = nowMs;
    this.#logger.log('warn', 'spool refused a request', {
      log: excerpt(named),
      status,
      reason: message,
      total: refusals.count,
      effect: `it is not stored, and its sender may drop it${status === 503 ? ' after some tries' : ''}`,
      remedy: 'act on the reason; sidelog_spool_refused_requests_total counts all of them',
    });
  }

  get refusals(): SpoolRefusals[] {
    return [...this.#refusals.values()];
  }
}

// Reports the requests that the spool rejected and the headers that it dropped. The sender usually cannot
// report them: an exporter drops rejected data, and never learns which headers were not stored.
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
/** The maximum number of dropped headers that are logged, across all logs. */
const TOLD_HEADERS_MAX = 256;
const LOOKS_NEEDED = /signature|hmac|-sig$|tenant|org(anization)?-?id$|(account|project)-?id$/;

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
  readonly #toldHeaders = new Set<string>();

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

  /** Reports that a header was not stored. `header` is its lowercase name. */
  dropped(log: string, header: string): void {
    if (!LOOKS_NEEDED.test(header) || this.#toldHeaders.size === TOLD_HEADERS_MAX) return;
    const shown = excerpt(header);
    if (this.#toldHeaders.has(`${log} ${shown}`)) return;
    this.#toldHeaders.add(`${log} ${shown}`);
    const setting = this.#settings.has(log)
      ? "add it to the forward's keepHeaders"
      : "only the keepHeaders of this log's forward can keep it";
    this.#logger.log('warn', 'spool dropped a header', {
      log,
      header: shown,
      effect: 'requests are stored without it, and their receiver may refuse or misfile them',
      remedy: `none if it is not needed, or the forward's headersFile sets it; else ${setting}`,
    });
  }

  get refusals(): SpoolRefusals[] {
    return [...this.#refusals.values()];
  }
}

// The page at / and its events at /events. The page (src/page) is one document that knows nothing; all that it shows comes as
// server-sent events. handler.ts says who may have them.
//
// Invariants: rights are judged anew for each event, and records are read by the service, as those of every client. However
// many watch, the cluster is asked once a second. Nothing is queued for a viewer that does not read.
import { createHash } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { brotliDecompressSync } from 'node:zlib';
import { countingHeadOf, topicRoleOf } from '../node/topics.ts';
import type { LogSnapshot, PageEvent, RecordsEvent, Snapshot, Timing, UnreadView } from '../page/sight.ts';
import { LATENCY_BOUNDS_MS } from '../replica/counters.ts';
import type { Counters } from '../replica/counters.ts';
import { KAFKA_GROUPS_LOG } from '../wire/hidden-logs.ts';
import type { TopicRole } from '../wire/partitions.ts';
import { servedNameOf } from '../wire/partitions.ts';
import { isScheduleLog, targetOf } from '../wire/schedules/schedule-log.ts';
import type { ApiPorts } from './call.ts';
import { RecordWindow } from './live-records.ts';
import { LOGS_SHOWN, RemoteWork, responseTimeout } from '../monitor/remote.ts';
import { replicatedWork } from '../monitor/replicated-work.ts';
import { slotsByName } from '../monitor/local-logs.ts';
import { nodeStatus } from '../monitor/status.ts';
import type { SidecarFacts, Status } from '../monitor/status.ts';
import { REPORTS } from '../monitor/reports/all.ts';
import { findingsOf } from '../monitor/warnings.ts';

/** Of src/page/build.mjs. Builds for tests have no page. */
declare const __SIDELOG_PAGE__: string | undefined;

const EVERY_MS = 1000;
const VIEWERS_MAX = 32;
const CATALOG = '$cluster';
const UNTRUSTED = 'Records are shown only over loopback or TLS.';
/** One of LATENCY_BOUNDS_MS. */
const SLOW_MS = 100;

/** The document, and a Content-Security-Policy under which its own script and style run and nothing else. */
export function pageDocument(): { html: string; policy: string } {
  const html = typeof __SIDELOG_PAGE__ === 'string' ? brotliDecompressSync(Buffer.from(__SIDELOG_PAGE__, 'base64')).toString() : '';
  const own = [...html.matchAll(/<(style|script).*?>(.*?)<\/\1>/gs)].map(([, tag, text]) => `${tag}-src 'sha256-${createHash('sha256').update(text!).digest('base64')}'; `);
  return { html, policy: `${own.join('')}default-src 'none'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'` };
}

/** Returns the status with the text that this client may see, or the same object if there is nothing to add. */
type StatusFor = (request: IncomingMessage, status: Status) => Status;
type FindUnread = (startTimeout: () => Promise<unknown>) => Promise<readonly UnreadView[]>;
type NodeSnapshot = Snapshot & { readonly status: Status };

export class Live {
  readonly #ports: ApiPorts;
  readonly #facts: () => SidecarFacts;
  readonly #statusFor: StatusFor;
  readonly #findUnread: FindUnread;
  /** The snapshot that `#last` encodes. */
  #snapshot: NodeSnapshot | null = null;
  readonly #viewers = new Set<(event: string) => void>();
  /** The last sight, for who comes before the next; '' = it is being made, null = nobody watches. */
  #last: string | null = null;

  constructor(ports: ApiPorts, facts: () => SidecarFacts, statusFor: StatusFor, findUnread: FindUnread) {
    this.#findUnread = findUnread;
    this.#statusFor = statusFor;
    this.#ports = ports;
    this.#facts = facts;
  }

  /**
   * Sends events until the client leaves or `maySee` turns false. `isTrusted`: records may travel over this connection.
   * False, and nothing was sent, when too many watch.
   */
  watch(request: IncomingMessage, response: ServerResponse, maySee: () => boolean, isTrusted: boolean): boolean {
    if (this.#viewers.size >= VIEWERS_MAX) return false;
    const query = new URLSearchParams(request.url!.split('?')[1]);
    const log = query.get('log');
    const window = log ? new RecordWindow(log, query) : null;
    let isReading = false;
    const viewer = (event: string): void => {
      if (request.method === 'HEAD' || !maySee()) response.end();
      if (response.writableEnded || response.writableNeedDrain) return;
      this.#ports.allow(request.socket, EVERY_MS);
      response.write(isTrusted ? this.#eventFor(request, event) : event);
      // Apart from the sight, which must not wait for a log without a leader.
      if (window === null || isReading) return;
      isReading = true;
      void (isTrusted ? this.#recordsFor(request, window) : Promise.resolve({ page: UNTRUSTED })).then((records) => {
        isReading = false;
        if (!response.writableEnded) response.write(eventOf(records));
      });
    };
    response.writeHead(200, {
      'Content-Type': 'text/event-stream',
      'Cache-Control': 'no-store',
      'X-Accel-Buffering': 'no',
      'X-Content-Type-Options': 'nosniff',
    });
    response.once('close', () => this.#viewers.delete(viewer));
    this.#viewers.add(viewer);
    if (this.#last === null) void this.#tell();
    else if (this.#last !== '') viewer(this.#last);
    return true;
  }

  #eventFor(request: IncomingMessage, common: string): string {
    const snapshot = this.#snapshot!;
    const status = this.#statusFor(request, snapshot.status);
    return status === snapshot.status ? common : snapshotEventOf({ ...snapshot, status });
  }

  async #tell(): Promise<void> {
    this.#last = '';
    const facts = this.#facts();
    const { node } = facts;
    void node.replicas.opener.makeKnown(slotsByName(node).slice(0, LOGS_SHOWN));
    const remote = new RemoteWork(this.#ports.service, REPORTS, (log) => replicatedWork(node, log));
    let elsewhere: string[] = [];
    while (this.#viewers.size > 0) {
      // First, so that no backlog is counted from an end that the logs' figures have not reached.
      if (node.cluster !== null) await remote.refresh(facts, elsewhere);
      const unread = await this.#findUnread(responseTimeout);
      const sight = { ...(await sightOf(this.#facts(), remote)), unread };
      const others = sight.logs.filter(({ leader }) => leader !== sight.status.node);
      elsewhere = others.map(({ name }) => name).filter((name) => name !== CATALOG);
      this.#snapshot = sight;
      this.#last = snapshotEventOf(sight);
      for (const viewer of this.#viewers) viewer(this.#last);
      await sleep(EVERY_MS, undefined, { ref: false });
    }
    this.#last = null;
    this.#snapshot = null;
  }

  async #recordsFor(request: IncomingMessage, window: RecordWindow): Promise<RecordsEvent> {
    const { identity, refusal } = this.#ports.identify(request);
    if (refusal !== undefined) return { page: refusal.message, needsToken: true };
    const logs = this.#ports.service.open(identity);
    try {
      return await window.read(logs);
    } finally {
      logs.end();
    }
  }
}

const eventOf = (event: PageEvent): string => `data:${JSON.stringify(event)}\n\n`;
const snapshotEventOf = (snapshot: Snapshot): string => eventOf({ ...snapshot, findings: findingsOf(snapshot) });

async function sightOf(facts: SidecarFacts, remote: RemoteWork): Promise<NodeSnapshot> {
  const { node } = facts;
  const status = nodeStatus(facts);
  const slots = slotsByName(node);
  const here = new Map(slots.map((slot) => [slot.name, slot.replica?.figures ?? slot.figures]));
  const cluster = await node.cluster?.status();
  const alone = { leader: status.node, copies: 1, copiesWished: 1 };
  const stored = cluster?.logs ?? slots.map(({ descriptor: { name } }) => ({ name, ...alone }));
  const all = stored.flatMap((log: LogSnapshot) => withFirstPartition(node, log));
  const logs: LogSnapshot[] = all.map((log) => ({ ...log, purpose: purposeOf(log.name), ...roleOf(node, log.name) }));
  logs.sort((a, b) => Number(!a.problem) - Number(!b.problem));
  const ofUsers = logs.filter(({ purpose }) => purpose === undefined);
  const { address, freeBytes } = status;
  const self = { node: status.node, address, state: 'alive', role: 'single node', freeBytes };
  const leadsOf = (name: string): number => ofUsers.filter(({ leader }) => leader === name).length;
  const shown = [...logs.filter(({ purpose }) => purpose).slice(0, LOGS_SHOWN), ...ofUsers.slice(0, LOGS_SHOWN)];
  return {
    status,
    catalogLeader: cluster?.catalogLeader,
    nodes: (cluster?.nodes ?? [self]).map((one) => ({ ...one, leads: leadsOf(one.node) })),
    logs: shown.map((log) => ({ ...log, figures: log.figures ?? here.get(log.name) ?? undefined })),
    logCount: ofUsers.length,
    isWell: cluster?.isWell,
    ...remote.merge(status),
    fsync: timingOf(node.counters.syncLatency),
    loop: timingOf(node.counters.loopDelay),
  };
}

/** A grown log is shown as an empty head and as partition 0. */
function withFirstPartition({ directory }: SidecarFacts['node'], log: LogSnapshot): LogSnapshot[] {
  const facts = directory.find(log.name)?.log;
  if (!facts?.settings.isGrown) return [log];
  const { name, leader, copies, copiesWished } = log;
  return [{ name, leader, copies, copiesWished }, { ...log, name: servedNameOf(facts) }];
}

/** A partition that no head counts is shown as a plain log. */
function roleOf({ directory }: SidecarFacts['node'], name: string): TopicRole | null {
  const log = directory.find(name)?.log;
  if (log === undefined) return null;
  if (log.settings.partition !== undefined && countingHeadOf(directory, log) === null) return null;
  return topicRoleOf(directory, log);
}

function purposeOf(log: string): string | undefined {
  if (log === CATALOG) return 'the catalog';
  if (log === KAFKA_GROUPS_LOG) return "Kafka's consumer groups";
  return isScheduleLog(log) ? `the scheduled records of ${targetOf(log)}` : undefined;
}

function timingOf({ counts, sumSeconds }: Counters['syncLatency']): Timing {
  const from = (bucket: number): number => counts.subarray(bucket).reduce((sum, count) => sum + count);
  return [from(0), sumSeconds * 1000, from(LATENCY_BOUNDS_MS.indexOf(SLOW_MS) + 1)];
}

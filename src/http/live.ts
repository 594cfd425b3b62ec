// The page at / and its events at /events. The page (src/page) is one document that knows nothing; all that it shows comes as
// server-sent events. handler.ts says who may have them.
//
// Invariants: rights are judged anew for each event, and records are read by the service, as those of every client. However
// many watch, the cluster is asked once a second. Nothing is queued for a viewer that does not read.
import { createHash } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { brotliDecompressSync } from 'node:zlib';
import type { LogSight, PageEvent, RecordSight, Sight, Timing } from '../page/sight.ts';
import { LATENCY_BOUNDS_MS } from '../replica/counters.ts';
import type { Counters } from '../replica/counters.ts';
import { ProtocolError } from '../wire/errors.ts';
import { From } from '../wire/ops.ts';
import type { ApiPorts } from './call.ts';
import { CHUNK_SIZE, scan } from './chunk.ts';
import type { ScannedRecord } from './chunk.ts';
import { httpErrorOf } from './http-error.ts';
import { nodeStatus, slotsByName } from './status.ts';
import type { SidecarFacts } from './status.ts';

/** Of src/page/build.mjs. Builds for tests have no page. */
declare const __SIDELOG_PAGE__: string | undefined;

const EVERY_MS = 1000;
const AT_ONCE = { maxBytes: CHUNK_SIZE, waitMs: 0 };
const VIEWERS_MAX = 32;
const LOGS_SHOWN = 200;
const RECORDS_SHOWN = 10;
/** Bytes of a key, a value or a header, and characters of all headers of a record. */
const TEXT_SIZE_MAX = 400;
/** One of LATENCY_BOUNDS_MS. */
const SLOW_MS = 100;

/** The document, and a Content-Security-Policy under which its own script and style run and nothing else. */
export function pageDocument(): { html: string; policy: string } {
  const html = typeof __SIDELOG_PAGE__ === 'string' ? brotliDecompressSync(Buffer.from(__SIDELOG_PAGE__, 'base64')).toString() : '';
  const own = [...html.matchAll(/<(style|script).*?>(.*?)<\/\1>/gs)].map(([, tag, text]) => `${tag}-src 'sha256-${createHash('sha256').update(text!).digest('base64')}'; `);
  return { html, policy: `${own.join('')}default-src 'none'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'` };
}

export class Live {
  readonly #ports: ApiPorts;
  readonly #facts: () => SidecarFacts;
  readonly #viewers = new Set<(event: string) => void>();
  /** The last sight, for who comes before the next; '' = it is being made, null = nobody watches. */
  #last: string | null = null;

  constructor(ports: ApiPorts, facts: () => SidecarFacts) {
    this.#ports = ports;
    this.#facts = facts;
  }

  /**
   * Sends events until the client leaves or `maySee` turns false. `isTrusted`: records may travel over this connection.
   * False, and nothing was sent, when too many watch.
   */
  watch(request: IncomingMessage, response: ServerResponse, maySee: () => boolean, isTrusted: boolean): boolean {
    if (this.#viewers.size >= VIEWERS_MAX) return false;
    const log = new URLSearchParams(request.url!.split('?')[1]).get('log');
    const newest = log ? this.#follow(request, log, isTrusted) : null;
    let isReading = false;
    const viewer = (event: string): void => {
      if (request.method === 'HEAD' || !maySee()) response.end();
      if (response.writableEnded || response.writableNeedDrain) return;
      this.#ports.allow(request.socket, EVERY_MS);
      response.write(event);
      // Apart from the sight, which must not wait for a log without a leader.
      if (newest === null || isReading) return;
      isReading = true;
      void newest().then((records) => {
        isReading = false;
        if (!response.writableEnded) response.write(eventOf({ records }));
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

  async #tell(): Promise<void> {
    this.#last = '';
    const { node } = this.#facts();
    void node.replicas.opener.makeKnown(slotsByName(node).slice(0, LOGS_SHOWN));
    while (this.#viewers.size > 0) {
      this.#last = eventOf(await sightOf(this.#facts()));
      for (const viewer of this.#viewers) viewer(this.#last);
      await new Promise((resolve) => setTimeout(resolve, EVERY_MS).unref());
    }
    this.#last = null;
  }

  /** A function that resolves with the newest records of a log, or with why not. It reads only what has come since its last call. */
  #follow(request: IncomingMessage, log: string, isTrusted: boolean): () => Promise<RecordSight[] | string> {
    let records: RecordSight[] = [];
    let uid: Buffer | undefined;
    return async () => {
      if (!isTrusted) return 'this needs loopback or TLS';
      const { identity, refusal } = this.#ports.identify(request);
      if (refusal !== undefined) return refusal.message;
      const logs = this.#ports.service.open(identity);
      try {
        const state = await logs.state({ log });
        records = records.filter(([offset]) => uid?.equals(state.logUid) && offset >= state.logStart);
        uid = state.logUid;
        const show = (record: ScannedRecord): void => {
          records = [recordSightOf(record), ...records.slice(0, RECORDS_SHOWN - 1)];
        };
        // Also when nothing is new: the read is what asks for the right to consume.
        for (let next = Math.max(state.logStart, state.nextOffset - RECORDS_SHOWN, (records[0]?.[0] ?? -1) + 1); ; ) {
          const read = await logs.read(state, { from: From.OFFSET, value: next }, AT_ONCE);
          const chunk = await scan(read, Infinity, show);
          if (chunk.nextOffset === next || chunk.nextOffset >= state.nextOffset) return records;
          next = chunk.nextOffset;
        }
      } catch (error) {
        records = [];
        return (error instanceof ProtocolError ? httpErrorOf(error, true) : (error as Error)).message;
      } finally {
        logs.end();
      }
    };
  }
}

const eventOf = (event: PageEvent): string => `data:${JSON.stringify(event)}\n\n`;

function recordSightOf(record: ScannedRecord): RecordSight {
  const headers = record.ownHeaders().map(([name, bytes]) => `${name}: ${textOf(bytes)}`);
  const named = headers.join('\n').slice(0, TEXT_SIZE_MAX);
  return [record.offset, record.appendTime, textOf(record.key()), textOf(record.value()), named];
}

/** The beginning of some bytes: as text, or in hex if they are none. */
function textOf(bytes: Buffer | null): string {
  if (bytes === null) return '';
  const text = bytes.toString('utf8', 0, TEXT_SIZE_MAX);
  // The last character may be cut in two.
  const shown = /[\0-\x08]|\ufffd./s.test(text) ? `0x${bytes.toString('hex', 0, TEXT_SIZE_MAX)}` : text;
  return bytes.length > TEXT_SIZE_MAX ? `${shown}… (${bytes.length} bytes)` : shown;
}

async function sightOf(facts: SidecarFacts): Promise<Sight> {
  const { node } = facts;
  const status = nodeStatus(facts);
  const slots = slotsByName(node);
  const here = new Map(slots.map((slot) => [slot.name, slot.replica?.figures ?? slot.figures]));
  const cluster = await node.cluster?.status();
  const logs: LogSight[] = [...(cluster?.logs ?? slots.map(({ name }) => ({ name, leader: status.node, copies: 1, copiesWished: 1 })))];
  logs.sort((a, b) => Number(!a.problem) - Number(!b.problem));
  return {
    status,
    catalogLeader: cluster?.catalogLeader,
    nodes: cluster?.nodes ?? [{ node: status.node, address: status.address, state: 'alive', role: 'alone', leads: status.logs, freeBytes: status.freeBytes }],
    logs: logs.slice(0, LOGS_SHOWN).map((log) => ({ ...log, figures: log.figures ?? here.get(log.name) ?? undefined })),
    logCount: logs.length,
    isWell: cluster?.isWell,
    fsync: timingOf(node.counters.syncLatency),
    loop: timingOf(node.counters.loopDelay),
  };
}

function timingOf({ counts, sumSeconds }: Counters['syncLatency']): Timing {
  const from = (bucket: number): number => counts.subarray(bucket).reduce((sum, count) => sum + count);
  return [from(0), sumSeconds * 1000, from(LATENCY_BOUNDS_MS.indexOf(SLOW_MS) + 1)];
}

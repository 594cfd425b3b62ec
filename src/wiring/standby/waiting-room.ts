// Serves the node's port while it does not own its bucket: during the download, and as a standby. Health checks and
// metrics are answered, and clients are rejected at once, so that they can try another instance.
import { connectionsMaxOf } from '../../start/memory-limit.ts';
import type { Server as HttpServer } from 'node:http';
import type { BucketStatus } from '../../features/bucket/status.ts';
import { READY_METRIC } from '../../monitor/metrics/node.ts';
import { BUCKET_METRICS } from '../../monitor/reports/bucket.ts';
import { HttpDeadlines } from '../../http/deadlines.ts';
import { MetricsText } from '../../monitor/metrics/text.ts';
import type { Status } from '../../monitor/status.ts';
import { sourceFilter } from '../../start/private-network.ts';
import { listenError } from '../../start/start-checks.ts';
import { formatAddress } from '../../text/units.ts';
import { Listener } from '../../tls/listener.ts';
import { transportOf } from '../../tls/transport.ts';
import { Turn } from '../../tls/turn.ts';
import { ErrorCode } from '../../wire/errors.ts';
import { Session } from '../../wire/session/session.ts';
import { httpPorts, sessionConfig } from '../from-settings.ts';
import { createHttp, isClientRequest } from '../main-port.ts';
import { monotonicMs } from '../monotonic.ts';
import type { Parts } from '../parts.ts';
import type { StandbyState } from './state.ts';

const TICK_MS = 250;
const ANONYMOUS = { name: '', mechanism: 'anonymous', admin: false } as const;
const IGNORE = (): void => {};
/** Sessions are refused in their handshake, so no call reaches the service. */
const NO_SERVICE = {
  produce: IGNORE,
  request: IGNORE,
  credit: IGNORE,
  cancel: IGNORE,
  drained: IGNORE,
  goingAway: IGNORE,
  closed: IGNORE,
};

export interface WaitingRoomParts
  extends Pick<Parts, 'settings' | 'logger' | 'trust' | 'access' | 'probes' | 'lock'> {
  /** Undefined for a pool instance, which never becomes a standby. */
  readonly state: StandbyState | undefined;
  /** The status at the time the node was fenced, or null if this process has not served yet. */
  readonly lastStatus: Status | null;
  bucket(): BucketStatus;
  onClient(): void;
}

export class WaitingRoom {
  readonly #parts: WaitingRoomParts;
  readonly #listener: Listener;
  readonly #deadlines: HttpDeadlines;
  #ticking: NodeJS.Timeout | undefined;

  constructor(parts: WaitingRoomParts) {
    this.#parts = parts;
    const { settings, logger, trust, state, onClient } = parts;
    const http = this.#createHttp();
    this.#deadlines = new HttpDeadlines(http, monotonicMs);
    const { listen: address, unixSocket, nodeName } = settings;
    const connectionsMax = connectionsMaxOf(settings);
    this.#listener = new Listener(
      { address, unixSocket, tls: trust.tls?.value ?? null, connectionsMax, mainPort: state?.mainPort },
      {
        turn: new Turn(),
        monotonicMs,
        http,
        createSession: (host, transport, _refuse, sinceMs) => {
          onClient();
          const node = { nodeName, clusterId: Buffer.alloc(16) };
          const config = sessionConfig(settings, node, transport, ErrorCode.OVERLOADED);
          return new Session(config, NO_SERVICE, host, ANONYMOUS, sinceMs);
        },
        // Kafka's clients retry after a closed connection.
        createKafkaSession: () => {
          if (settings.kafka) onClient();
          return null;
        },
        acceptsSource: sourceFilter(settings, logger),
        acceptFailed: (error) => logger.log('warn', 'connection not accepted', { reason: error.message }),
      },
    );
  }

  /**
   * Starts listening. Rejects with StartError if the port or socket is in use, often by the bucket's owner.
   */
  async open(): Promise<void> {
    const { settings, access, trust, lock } = this.#parts;
    const bound = await this.#listener.start().catch((error: NodeJS.ErrnoException) => {
      throw listenError(settings, error);
    });
    // Health checks find the port through the lock.
    lock.describe(settings.nodeName, formatAddress(bound));
    if (trust.tls !== null) trust.tls.onChange = (files) => this.#listener.renewTls(files);
    this.#ticking = setInterval(() => {
      const nowMs = monotonicMs();
      for (const part of [this.#listener, this.#deadlines, trust.tls, access]) part?.tick(nowMs);
    }, TICK_MS);
  }

  close(): void {
    clearInterval(this.#ticking);
    this.#listener.close();
  }

  #createHttp(): HttpServer {
    const { settings, trust, access, probes, state, lastStatus, bucket, onClient } = this.#parts;
    const notReady = (): string => notReadyReason(bucket());
    probes.ports = { notReady, metrics: () => metricsOf(bucket()) };
    const status = (): Status | null =>
      lastStatus && {
        ...lastStatus,
        ready: false,
        outOfService: true,
        notReady: notReady(),
        bucket: bucket(),
      };
    const ports = httpPorts(
      settings,
      {
        ...probes.ports,
        status,
        isStandby: () => state?.isStandby === true,
        may: (request, action) => access.mayUsePages(request, transportOf(request.socket), action),
        cluster: null,
        gossip: null,
        streams: null,
      },
      trust.tls,
    );
    return createHttp(ports).on('request', (request) => {
      if (isClientRequest(request)) onClient();
    });
  }
}

function notReadyReason({ standby, problem }: BucketStatus): string {
  const reason =
    standby === null
      ? 'it is loading its bucket'
      : 'it is a standby, because another node has taken the bucket over';
  return problem === '' ? reason : `${reason} (${problem})`;
}

function metricsOf(status: BucketStatus): string {
  const text = new MetricsText();
  READY_METRIC.write(text, { notReady: notReadyReason(status) });
  BUCKET_METRICS.write(text, { bucket: status });
  return text.toString();
}

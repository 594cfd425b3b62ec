// The port of `--metrics-listen`: /livez, /readyz and /metrics for whoever reaches it, and nothing else, so that probes and
// Prometheus need neither certificates nor a way to the data.
import type { Server } from 'node:http';
import { listenOn } from '../tls/any-address.ts';
import { HTTP_STEP_MS } from './deadlines.ts';
import { createProbeHandler } from './handler.ts';
import type { ProbePorts } from './handler.ts';
import { createHttpServer } from './server.ts';

const CONNECTIONS_MAX = 64;
const STARTING: ProbePorts = { notReady: () => 'it is starting', metrics: () => '' };

export class ProbePort {
  /** What is answered; until it is set, that the node is not ready. */
  ports = STARTING;
  readonly #server: Server;
  readonly #keepOpenUntil: AbortSignal | null;

  /** @param keepOpenUntil `close` leaves the port open for the node's next startup until this signal is aborted */
  constructor(keepOpenUntil: AbortSignal | null = null) {
    this.#keepOpenUntil = keepOpenUntil;
    keepOpenUntil?.addEventListener('abort', () => {
      if (this.ports === STARTING) this.close();
    });
    const handler = createProbeHandler({ notReady: () => this.ports.notReady(), metrics: () => this.ports.metrics() });
    const limits = { headersTimeout: HTTP_STEP_MS, requestTimeout: HTTP_STEP_MS, connectionsCheckingInterval: 1000 };
    this.#server = createHttpServer(handler, limits);
    this.#server.maxConnections = CONNECTIONS_MAX;
    this.#server.setTimeout(HTTP_STEP_MS);
  }

  /** Rejects when it cannot listen. */
  async listen(host: string, port: number): Promise<void> {
    if (this.#server.listening) return;
    await listenOn(host, (one) => {
      return new Promise((resolve, reject) => this.#server.once('error', reject).listen(port, one, resolve));
    });
  }

  close(): void {
    this.ports = STARTING;
    if (this.#keepOpenUntil?.aborted === false) return;
    this.#server.close();
    this.#server.closeAllConnections();
  }
}

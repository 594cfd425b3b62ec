// The port of `--metrics-listen`: /livez, /readyz and /metrics for whoever reaches it, and nothing else, so that probes and
// Prometheus need neither certificates nor a way to the data.
import { createServer } from 'node:http';
import type { Server } from 'node:http';
import { listenOn } from '../tls/any-address.ts';
import { createProbeHandler, HTTP_STEP_MS } from './handler.ts';
import type { ProbePorts } from './handler.ts';

const HEADER_SIZE_MAX = 8192;
const CONNECTIONS_MAX = 64;

export class ProbePort {
  /** What is answered; until it is set, that the node is not ready. */
  ports: ProbePorts = { notReady: () => 'it is starting', metrics: () => '' };
  readonly #server: Server;

  constructor() {
    const handler = createProbeHandler({ notReady: () => this.ports.notReady(), metrics: () => this.ports.metrics() });
    const limits = { maxHeaderSize: HEADER_SIZE_MAX, headersTimeout: HTTP_STEP_MS, requestTimeout: HTTP_STEP_MS, connectionsCheckingInterval: 1000 };
    this.#server = createServer(limits, handler);
    this.#server.maxConnections = CONNECTIONS_MAX;
    this.#server.setTimeout(HTTP_STEP_MS);
  }

  /** Rejects when it cannot listen. */
  async listen(host: string, port: number): Promise<void> {
    await listenOn(host, (one) => {
      return new Promise((resolve, reject) => this.#server.once('error', reject).listen(port, one, resolve));
    });
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}

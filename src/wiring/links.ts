// Connects the link port, the secret file and the running node. This module is loaded only with `--link-listen`.
// With a bucket, one instance serves all the nodes that the process starts.
import { type LinkSecrets, linkSecretSource } from '../access/link-secrets.ts';
import { oldSpaceSize } from '../memory-gate/budget.ts';
import type { ApiPorts } from '../http/call.ts';
import type { HttpDeadlines } from '../http/deadlines.ts';
import type { LinkStatistics } from '../monitor/reports/links.ts';
import { LinkPort } from '../http/links/port.ts';
import { LinkReaders } from '../http/links/readers.ts';
import type { Settings } from '../start/config.ts';
import { StartError } from '../start/start-checks.ts';
import { Watched } from '../start/watched.ts';
import type { Logger } from '../text/logger.ts';
import { formatAddress } from '../text/units.ts';

/** Heap reserved for each connection, including headroom for the garbage collector and the main port. */
const CONNECTION_HEAP_SIZE = 48 * 1024;
const WARNING_INTERVAL_MS = 60_000;

export class Links {
  readonly #port = new LinkPort();
  readonly #secrets: Watched<LinkSecrets>;
  readonly #logger: Logger;
  readonly #keepOpenUntil: AbortSignal | null;
  #readers: LinkReaders | null = null;
  #warned = { droppedCount: 0, atMs: -Infinity };

  private constructor(secrets: Watched<LinkSecrets>, logger: Logger, keepOpenUntil: AbortSignal | null) {
    this.#secrets = secrets;
    this.#logger = logger;
    this.#keepOpenUntil = keepOpenUntil;
    keepOpenUntil?.addEventListener('abort', () => {
      if (this.#readers === null) this.close();
    });
  }

  /**
   * Reads the secrets and opens the port. Rejects with SettingError or StartError.
   * @param keepOpenUntil `close` leaves the port open for the next node until this signal is aborted
   */
  static async open(settings: Settings, logger: Logger, keepOpenUntil: AbortSignal | null): Promise<Links> {
    const secrets = await Watched.open(linkSecretSource(settings.linkSecretFile!), logger);
    const links = new Links(secrets, logger, keepOpenUntil);
    const address = settings.linkListen!;
    await links.#port
      .listen(address, (nowMs) => links.#tick(nowMs))
      .catch((cause: Error) => {
        throw new StartError(`--link-listen ${formatAddress(address)}: ${cause.message}`, { cause });
      });
    return links;
  }

  get address(): string {
    return this.#port.address;
  }

  get connectionCount(): number {
    return this.#port.deadlines.size;
  }

  get deadlines(): HttpDeadlines {
    return this.#port.deadlines;
  }

  get hasReaders(): boolean {
    return (this.#readers?.size ?? 0) > 0;
  }

  get statistics(): LinkStatistics {
    const requests = this.#readers?.requests ?? {};
    return { connections: this.connectionCount, connectionsRefused: this.#port.droppedCount, requests };
  }

  set onRead(listener: () => void) {
    this.#port.onRead = listener;
  }

  /** Starts to serve links from a node. */
  serve(ports: ApiPorts, connectionsMax: number): void {
    this.#readers = new LinkReaders({
      ...ports,
      allow: (socket, ms) => this.#port.deadlines.allow(socket, ms),
      secrets: () => this.#secrets.value,
    });
    const fitInHeap = Math.floor(oldSpaceSize() / CONNECTION_HEAP_SIZE);
    this.#port.attach(this.#readers, Math.min(connectionsMax, fitInHeap));
  }

  reload(): Promise<void> {
    return this.#secrets.reload();
  }

  async drain(): Promise<void> {
    await this.#readers?.drain();
  }

  close(): void {
    this.#readers = null;
    if (this.#keepOpenUntil?.aborted === false) this.#port.detach();
    else this.#port.close();
  }

  #tick(nowMs: number): void {
    this.#secrets.tick(nowMs);
    this.#readers?.tick(nowMs);
    const { droppedCount, connectionsMax } = this.#port;
    const refused = droppedCount - this.#warned.droppedCount;
    if (refused === 0 || nowMs - this.#warned.atMs < WARNING_INTERVAL_MS) return;
    this.#warned = { droppedCount, atMs: nowMs };
    this.#logger.log('warn', 'too many link connections', {
      refused,
      limit: connectionsMax,
      effect: 'writes continue, but new connections to the link port are closed',
      remedy: 'raise --max-link-connections; the open-file limit and the memory must allow it too',
    });
  }
}

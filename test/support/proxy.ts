// A TCP proxy on loopback, through which a test delays, drops or rewrites the bytes of either direction.
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

interface Connection {
  readonly client: Socket;
  readonly upstream: Socket;
}

/** Receives a chunk in place of the other end, and writes whatever should arrive there. */
type Interceptor = (chunk: Buffer, connection: Connection) => void;

export class TcpProxy {
  /** What the clients have sent, as it arrived. */
  readonly writes: Buffer[] = [];
  onRequest: Interceptor | null = null;
  onResponse: Interceptor | null = null;
  readonly #connections: Connection[] = [];
  readonly #server;
  #isDropping = false;

  constructor(port: number) {
    this.#server = createServer({ noDelay: true }, (client) => {
      if (this.#isDropping) client.destroy();
      else this.#relay({ client, upstream: connect({ port, host: '127.0.0.1', noDelay: true }) });
    });
  }

  async listen(): Promise<this> {
    await once(this.#server.listen(0, '127.0.0.1').unref(), 'listening');
    return this;
  }

  get address(): string {
    return `127.0.0.1:${this.#server.address().port}`;
  }

  /** Limits the rate of all responses. Like a link with large buffers, the proxy does not slow the server down. */
  throttle(bytesPerSecond: number): this {
    const packetSize = 1400;
    let queue = Promise.resolve();
    this.onResponse = (chunk, { client }) => {
      queue = queue.then(async () => {
        for (let start = 0; start < chunk.length && !client.destroyed; start += packetSize) {
          const packet = chunk.subarray(start, start + packetSize);
          await sleep((1000 * packet.length) / bytesPerSecond);
          client.write(packet);
        }
      });
    };
    return this;
  }

  // These four affect the latest connection.

  holdRequests(): void {
    this.#latest.client.pause();
  }

  holdAnswers(): void {
    this.#latest.upstream.pause();
  }

  resume(): void {
    this.#latest.client.resume();
    this.#latest.upstream.resume();
  }

  cut(): void {
    this.#latest.client.destroy();
  }

  /** Closes all connections, and from now on each new one as soon as it is accepted. */
  drop(): void {
    this.#isDropping = true;
    for (const { client, upstream } of this.#connections) {
      client.destroy();
      upstream.destroy();
    }
  }

  /** Closes all connections, and refuses new ones. */
  close(): void {
    this.drop();
    this.#server.close();
  }

  get #latest(): Connection {
    return this.#connections.at(-1)!;
  }

  #relay(connection: Connection): void {
    const { client, upstream } = connection;
    this.#connections.push(connection);
    client.on('data', (chunk) => {
      this.writes.push(chunk);
      if (this.onRequest === null) upstream.write(chunk);
      else this.onRequest(chunk, connection);
    });
    upstream.on('data', (chunk) => {
      if (this.onResponse === null) client.write(chunk);
      else this.onResponse(chunk, connection);
    });
    client.on('error', () => {}).on('close', () => upstream.destroy());
    upstream.on('error', () => {}).on('close', () => client.destroy());
  }
}

/** `target` is a port of loopback, or an address with one. The proxy's listener does not keep the test alive. */
export function proxyTo(target: number | string): Promise<TcpProxy> {
  return new TcpProxy(Number(String(target).split(':').at(-1))).listen();
}

// A proxy on loopback that can end a connection in the place of an answer.
import { once } from 'node:events';
import type { AddressInfo, Server } from 'node:net';
import { connect, createServer } from 'node:net';

export class LossyProxy {
  readonly #server: Server;
  #losesNext = false;

  private constructor(host: string, port: number) {
    this.#server = createServer((near) => {
      const far = connect(port, host);
      near.pipe(far);
      far.on('data', (answer) => {
        if (this.#losesNext) far.destroy();
        else near.write(answer);
        this.#losesNext = false;
      });
      for (const [one, other] of [
        [near, far],
        [far, near],
      ] as const) {
        one.on('error', () => {}).on('close', () => other.destroy());
      }
    });
  }

  static async start(target: string): Promise<LossyProxy> {
    const [host, port] = target.split(':');
    const proxy = new LossyProxy(host!, Number(port));
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    return proxy;
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  loseNextAnswer(): void {
    this.#losesNext = true;
  }

  close(): void {
    this.#server.close();
  }
}

// The client's end of one simulated Kafka connection. Requests may be pipelined, and are never retried.
import type { KafkaApi } from '../../../src/kafka/requests/api.ts';
import { decodeResponse, encodeRequest } from '../../kafka/support/client.ts';
import type { Network } from '../net/network.ts';
import { type Host, SimSocket } from '../net/stream.ts';
import type { Broker } from './broker.ts';

export interface ConnectionWorld {
  readonly network: Network;
  failed(error: unknown): void;
}

export class KafkaConnection implements Host {
  readonly name: string;
  readonly awake = true;
  isOpen = true;
  readonly #world: ConnectionWorld;
  readonly #socket: SimSocket;
  readonly #waiting: ((frame: Buffer | null) => void)[] = [];
  #input: Buffer = Buffer.alloc(0);
  #correlationId = 0;
  #delayedUntilUs = 0;

  constructor(world: ConnectionWorld, name: string, broker: Broker) {
    this.name = name;
    this.#world = world;
    const [socket, accepted] = SimSocket.pair(world.network, this, broker.process);
    this.#socket = socket;
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('end', () => this.abandon('reset'));
    socket.on('close', () => this.abandon('reset'));
    socket.resume();
    broker.accept(accepted);
  }

  deliver(event: () => void): void {
    try {
      event();
    } catch (error) {
      this.#world.failed(error);
    }
  }

  whenAwake(): void {}

  /** Sends the request before it returns. Resolves with null if the connection ends before the response. */
  async call<Request, Response>(
    api: KafkaApi<Request, Response>,
    request: NoInfer<Request>,
    version?: number,
  ): Promise<Response | null> {
    if (!this.isOpen) return null;
    const header = { correlationId: ++this.#correlationId, clientId: this.name, version };
    const bytes = encodeRequest(api, request, header);
    this.#afterDelay(() => this.#socket.write(bytes));
    const frame = await new Promise<Buffer | null>((resolve) => this.#waiting.push(resolve));
    return frame === null ? null : decodeResponse(api, frame, header);
  }

  /** Holds back everything that is sent from now on until `ms` have passed, as a congested path does. */
  delay(ms: number): void {
    this.#delayedUntilUs = Math.max(this.#delayedUntilUs, this.#world.network.scheduler.nowUs + ms * 1000);
  }

  /** Stops waiting for responses. The requests that were sent still arrive before a FIN, but not before a reset. */
  abandon(how: 'fin' | 'reset' = 'fin'): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    for (const resolve of this.#waiting.splice(0)) resolve(null);
    if (how === 'reset') this.#socket.destroy();
    else this.#afterDelay(() => this.#socket.end());
  }

  #afterDelay(task: () => void): void {
    this.#world.network.scheduler.at(this.#delayedUntilUs, task);
  }

  #receive(chunk: Buffer): void {
    if (!this.isOpen) return;
    let input = Buffer.concat([this.#input, chunk]);
    while (input.length >= 4 && input.length >= 4 + input.readUInt32BE(0)) {
      const end = 4 + input.readUInt32BE(0);
      this.#waiting.shift()!(input.subarray(4, end));
      input = input.subarray(end);
    }
    this.#input = input;
  }
}

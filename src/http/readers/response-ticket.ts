// An HTTP request's use of the memory gate. The request holds memory until its client has read the response.
import type { MemoryGate } from '../../memory-gate/gate.ts';
import { type Holder, Ticket } from '../../memory-gate/ticket.ts';
import { type SendingSocket, SocketOutput } from '../../tls/stall-timer.ts';

export interface Reader {
  /** See `Holder.source`. */
  readonly source: string;
  readonly response: {
    readonly socket: SendingSocket | null;
    readonly destroyed: boolean;
    destroy(): void;
    once(event: 'close', listener: () => void): void;
  };
}

class ResponseHolder extends SocketOutput implements Holder {
  readonly #reader: Reader;

  constructor(reader: Reader) {
    super(reader.response);
    this.#reader = reader;
  }

  get source(): string {
    return this.#reader.source;
  }

  get isClosed(): boolean {
    return this.#reader.response.destroyed;
  }

  evict(): void {
    this.#reader.response.destroy();
  }
}

export class ResponseTicket extends Ticket {
  readonly #response: Reader['response'];

  constructor(gate: MemoryGate, reader: Reader) {
    super(gate, new ResponseHolder(reader));
    this.#response = reader.response;
  }

  override watch(): boolean {
    if (!super.watch()) return false;
    this.#response.once('close', () => {
      this.unwatch();
      this.interrupt();
    });
    return true;
  }
}

// One attempt to store a producer's batch, from the send queue to its response.
import type { ProtocolError } from '../../wire/errors.ts';
import type { FrameReader } from '../../wire/frame.ts';
import type { ClientMachine } from '../connection/machine.ts';
import type { AnswerSink } from '../connection/pending.ts';
import { Ticket, type Transmitter } from '../connection/send-lane.ts';
import type { SendQueue } from '../connection/send-queue.ts';
import type { ProducerBatch } from './producer-batch.ts';

/** The producer's side of its requests. The sink's tag is the ordinal of the batch. */
export interface BatchOwner extends AnswerSink {
  readonly log: string;
  readonly resends: boolean;
  /** Writes the PRODUCE, whose response goes to `sink`. Returns false if the batch has failed instead. */
  write(machine: ClientMachine, batch: ProducerBatch, sink: AnswerSink): boolean;
}

export class BatchRequest implements AnswerSink, Transmitter {
  readonly #owner: BatchOwner;
  readonly #batch: ProducerBatch;
  readonly #queue: SendQueue;
  readonly #ticket: Ticket;

  constructor(owner: BatchOwner, batch: ProducerBatch, queue: SendQueue) {
    this.#owner = owner;
    this.#batch = batch;
    this.#queue = queue;
    this.#ticket = new Ticket(this, 'append', owner.log, batch.bytes.length);
  }

  get resends(): boolean {
    return this.#owner.resends;
  }

  submit(): void {
    this.#batch.isQueued = true;
    this.#queue.submit(this.#ticket);
  }

  withdraw(): void {
    this.#queue.withdraw(this.#ticket);
  }

  transmit(machine: ClientMachine): boolean {
    this.#batch.isQueued = false;
    return this.#owner.write(machine, this.#batch, this);
  }

  answer(ordinal: number, frame: FrameReader, more: boolean): void {
    this.#queue.answered(this.#ticket);
    this.#owner.answer(ordinal, frame, more);
  }

  lost(ordinal: number, error: ProtocolError): void {
    this.#queue.answered(this.#ticket);
    this.#owner.lost(ordinal, error);
  }
}

// A list as an answer: LIST_LOGS and LIST_POSITIONS. It is made a piece at a time, when the connection has taken what
// was queued before. So a client that asks a thousand times and reads nothing costs its requests and one piece.
//
// Invariant: the first piece fixes what is listed, and in which order; a request is answered once.
import type { Codec, Writer } from '../wire/bytes.ts';
import { ErrorCode } from '../wire/errors.ts';
import { pagesOf } from '../wire/layout.ts';
import type { Op } from '../wire/ops.ts';
import type { Client, Postponed } from './client.ts';
import { NOT_QUEUED } from './tasks.ts';
import type { Waiting } from './tasks.ts';

/** Elements made at once: at most about 200 KiB, and a millisecond or two. */
const PIECE_LENGTH = 500;

/** Pages fill their frames, so there is no room for a meaningless TLV. */
export const NO_GREASE = 0;

export interface ListSource<Item, Element> {
  /** The items to list, in order, or the code with which the request is refused. */
  begin(): readonly Item[] | ErrorCode;
  /** Resolves when `element` can be called for all items; null = at once. */
  prepare?(items: readonly Item[]): Promise<void> | null;
  /** Null when the item does not exist any more. */
  element(item: Item): Element | null;
  readonly codec: Codec<Element>;
  /** Writes one answer with these elements. */
  write(w: Writer, elements: Element[]): void;
}

export class Listing<Item, Element> implements Waiting, Postponed {
  readonly deadlineMs: number;
  bucket = NOT_QUEUED;
  readonly #client: Client;
  readonly #op: Op;
  readonly #id: number;
  readonly #source: ListSource<Item, Element>;
  #items: readonly Item[] | null = null;
  #next = 0;
  #over = false;

  /** `deadlineMs`: a list that has not begun by then is answered with TIMEOUT. */
  constructor(client: Client, op: Op, id: number, deadlineMs: number, source: ListSource<Item, Element>) {
    this.#client = client;
    this.#op = op;
    this.#id = id;
    this.deadlineMs = deadlineMs;
    this.#source = source;
    client.deadlines.add(this);
  }

  /** Sends pieces while the connection takes them. */
  advance(): void {
    if (this.#over) return;
    if (!this.#client.mayRead) return this.#client.postpone(this, this.#items !== null);
    if (this.#items === null && !this.#begin()) return;
    while (this.#client.mayRead) {
      this.#sendPiece();
      if (this.#over) return;
    }
    this.#client.postpone(this, true);
  }

  /** False when it was refused, or goes on by itself later. */
  #begin(): boolean {
    const items = this.#source.begin();
    if (typeof items === 'number') {
      this.#fail(items);
      return false;
    }
    this.#items = items;
    const preparing = this.#source.prepare?.(items) ?? null;
    if (preparing === null) return true;
    this.#client.whileBusy(preparing, () => this.advance());
    return false;
  }

  #sendPiece(): void {
    this.#client.deadlines.remove(this);
    const items = this.#items!;
    const elements: Element[] = [];
    // Another node takes one answer, and makes the pieces for its client.
    const length = this.#client.session.isForwarded ? items.length : PIECE_LENGTH;
    for (const end = Math.min(this.#next + length, items.length); this.#next < end; this.#next++) {
      const element = this.#source.element(items[this.#next]!);
      if (element !== null) elements.push(element);
    }
    this.#over = this.#next === items.length;
    const { session } = this.#client;
    const pages = pagesOf(elements, this.#source.codec, session.peerMaxFrame);
    pages.forEach((page, i) => {
      const more = !this.#over || i < pages.length - 1;
      session.reply(this.#id, this.#op, (w) => this.#source.write(w, page), more);
    });
  }

  expire(): void {
    this.#fail(ErrorCode.TIMEOUT);
  }

  #fail(code: ErrorCode): void {
    if (this.#over) return;
    this.#over = true;
    this.#client.deadlines.remove(this);
    this.#client.fail(this.#id, this.#op, code);
  }
}

// What a client must not do with the preface and the frames of a connection, whatever it is answered.
import type { Frame } from '../wire/frame.ts';
import { FLAG_MORE, FRAME_HEADER_SIZE } from '../wire/frame.ts';
import type { OpName } from '../wire/layouts.ts';
import { opName } from '../wire/layouts.ts';

/** The server's. */
export const GOOD_PREFACE = Buffer.from('fa534c4743010000', 'hex');
/** Frames about an open request, or about the connection: they open no id. */
const ABOUT: readonly OpName[] = ['CREDIT', 'CANCEL', 'GOAWAY'];

/** Of a client. */
export function isGoodPreface(bytes: Buffer): boolean {
  return bytes.subarray(0, 5).equals(GOOD_PREFACE.subarray(0, 5)) && bytes[5]! >= 1 && bytes[6]! <= 1;
}

export class RequestJudge {
  readonly #openIds = new Set<number>();
  #saidHello = false;

  faultsOf(frame: Frame): string[] {
    const name = opName(frame.op);
    const opensId = name === undefined || !ABOUT.includes(name);
    const faults = [
      (frame.flags & 0x3c) !== 0 && `flags ${frame.flags.toString(16)}`,
      frame.status !== 0 && `a request with status ${frame.status}`,
      frame.id === 0 && name !== 'GOAWAY' && 'only GOAWAY has the id 0',
      (name === 'HELLO') === this.#saidHello && 'HELLO comes first, and once',
      opensId && this.#openIds.has(frame.id) && 'this id is still open',
    ];
    this.#saidHello = true;
    if (opensId) this.#openIds.add(frame.id);
    return faults
      .filter(Boolean)
      .map((fault) => `${name ?? `op ${frame.op.toString(16)}`} ${frame.id}: ${fault}`);
  }

  /** The server sends these bytes. */
  answered(bytes: Buffer): void {
    const isLast = bytes.length >= FRAME_HEADER_SIZE && (bytes[5]! & FLAG_MORE) === 0;
    if (isLast) this.#openIds.delete(bytes.readUInt32BE(8));
  }
}

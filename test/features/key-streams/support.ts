// Streams under a key on one simulated node, driven through the typed service.
import type { ChangeRequest, ReadResponse } from '../../../src/features/key-streams/operations.ts';
import {
  Action,
  CHANGE_KEY_STREAM,
  KeyOutcome,
  ReadFrom,
} from '../../../src/features/key-streams/operations.ts';
import { STREAM_START, type StreamPosition, StreamReader } from '../../../src/features/key-streams/reader.ts';
import { emptyRequest } from '../../../src/features/key-streams/state.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import { Outcome, type StreamNote, type StreamProperties } from '../../../src/wire/streams/stream.ts';
import { KeyedNode, LOG } from '../key-index/support.ts';
import { appending, creation, valuesOf } from './requests.ts';

export const KEY = 'room/7';

const OUTCOMES = new Map<number, string>(
  Object.entries({ ...Outcome, ...KeyOutcome }).map(([name, code]) => [code, name]),
);

/** Methods resolve with the name of the outcome or of the error. */
export class StreamNode {
  readonly node: KeyedNode;
  /** The position after the last read. */
  position: StreamPosition = STREAM_START;

  private constructor(node: KeyedNode) {
    this.node = node;
  }

  /** Starts a node that has an empty stream under KEY. */
  static async start(
    expiry: Partial<StreamProperties> = {},
    options: Parameters<typeof KeyedNode.start>[1] = {},
  ) {
    const streams = new StreamNode(await KeyedNode.start(undefined, options));
    await streams.change(creation(expiry));
    return streams;
  }

  get world() {
    return this.node.world;
  }

  get logEnd(): number {
    return this.node.replica().committedEnd;
  }

  open(name = 'app'): Logs {
    return this.world.service.open({ name, mechanism: 'local', admin: true });
  }

  change(fields: Partial<ChangeRequest>, key = KEY): Promise<string> {
    return this.node.use((logs) => change(logs, fields, key));
  }

  append(value: string, note: Partial<StreamNote> = {}): Promise<string> {
    return this.change(appending(KEY, [value], note));
  }

  reader(logs: Logs, renews = true): StreamReader {
    const monotonicMs = () => this.world.clock.monotonicMs();
    return new StreamReader({ logs, log: LOG, key: Buffer.from(KEY), renews, monotonicMs });
  }

  /** A successful read resolves with its values, as in `[a,b]`. */
  read(position = STREAM_START, renews = true): Promise<string> {
    return this.node
      .use((logs) => this.reader(logs, renews).open(position))
      .then((response) => {
        this.position = { from: ReadFrom.OFFSET, id: response.stream?.id ?? 0, offset: response.nextOffset };
        return describeRead(response);
      }, codeOf);
  }

  async trim(offset = this.logEnd): Promise<void> {
    await (await this.world.connect()).trim(LOG, offset);
  }

  restart(): Promise<void> {
    return this.node.continueIn(this.world.restart());
  }
}

export function change(logs: Logs, fields: Partial<ChangeRequest>, key = KEY): Promise<string> {
  const request = { ...emptyRequest(LOG, Buffer.from(key), Action.WRITE), ...fields };
  return logs.invoke(CHANGE_KEY_STREAM, request).then(({ outcome }) => OUTCOMES.get(outcome)!, codeOf);
}

export function describeRead(response: ReadResponse): string {
  return response.outcome === KeyOutcome.OK ? `[${valuesOf(response)}]` : OUTCOMES.get(response.outcome)!;
}

export function by(id: string, seq = 0, epoch = 0): Partial<StreamNote> {
  return { producer: { id, epoch, seq } };
}

export function codeOf(error: unknown): string {
  if (!(error instanceof ProtocolError)) throw error;
  return error.code;
}

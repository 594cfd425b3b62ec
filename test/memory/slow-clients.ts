// Clients that leave large requests half sent, send them slowly, or do not read their responses.
import { connect, type Socket } from 'node:net';
import { FETCH } from '../../src/kafka/requests/fetch.ts';
import { PRODUCE } from '../../src/kafka/requests/produce.ts';
import { buildBatch } from '../../src/wire/batch.ts';
import { Writer } from '../../src/wire/bytes.ts';
import { beginFrame, endFrame } from '../../src/wire/frame.ts';
import { NONE } from '../../src/wire/limits.ts';
import * as messages from '../../src/wire/messages.ts';
import { From, Op, PLANE_CLIENT } from '../../src/wire/ops.ts';
import { encodeRequest, fetchRequest, produceRequest } from '../kafka/support/client.ts';

export const MIB = 1024 * 1024;
export const LARGE_VALUE = 'x'.repeat(1_000_000);
const TRICKLE = { size: 8 * 1024, everyMs: 100 };

function frame(op: Op, id: number, write: (w: Writer) => void): Buffer {
  const w = new Writer();
  const at = beginFrame(w, op, 0, 0, id);
  write(w);
  endFrame(w, at);
  return w.view();
}

const HELLO = {
  minor: 0,
  maxFrame: 8 * MIB,
  idleMs: 0,
  features: 0,
  clusterId: Buffer.alloc(16),
  client: '',
};
const OPENING = Buffer.concat([
  messages.encodePrefaceRequest({ plane: PLANE_CLIENT, minMajor: 1, maxMajor: 1 }),
  frame(Op.HELLO, 1, (w) => messages.helloRequest.write(w, HELLO)),
]);
const repeated = (request: (id: number) => Buffer): Buffer[] => [2, 3, 4, 5, 6, 7, 8, 9].map(request);

function post(path: string, headers: string, body: string): Buffer {
  const head = `POST ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Length: ${body.length}\r\n\r\n`;
  return Buffer.from(head + body);
}

function sqs(action: string, input: object): Buffer {
  const headers =
    `Content-Type: application/x-amz-json-1.0\r\nX-Amz-Target: AmazonSQS.${action}\r\nAuthorization: ` +
    'AWS4-HMAC-SHA256 Credential=x/20260101/eu-west-1/sqs/aws4_request, SignedHeaders=host, Signature=00\r\n';
  return post('/', headers, JSON.stringify(input));
}

/** The bytes of a connection that appends one large record. */
export function largeWrites(log: string, QueueUrl = ''): Record<'native' | 'http' | 'sqs' | 'kafka', Buffer> {
  const batch = buildBatch([{ value: Buffer.from(LARGE_VALUE) }]);
  const produce = { log, flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0, batch };
  return {
    native: Buffer.concat([OPENING, frame(Op.PRODUCE, 2, (w) => messages.produceRequest.write(w, produce))]),
    http: post(`/v1/logs/${log}/records`, '', LARGE_VALUE),
    sqs: sqs('SendMessage', { QueueUrl, MessageBody: LARGE_VALUE }),
    kafka: encodeRequest(PRODUCE, produceRequest(log, [LARGE_VALUE])),
  };
}

/** The bytes of a connection that asks for more than the kernel's buffers take. */
export function largeReads(
  log: string,
  QueueUrl = '',
): Record<'fetch' | 'subscribe' | 'http' | 'sqs' | 'kafka', Buffer> {
  const start = { log, from: From.EARLIEST, value: 0, positionName: '' };
  const fetch = { ...start, flags: 0, minBytes: 1, maxBytes: 4 * MIB, maxWaitMs: 0 };
  const fetches = repeated((id) => frame(Op.FETCH, id, (w) => messages.fetchRequest.write(w, fetch)));
  const subscribe = { ...start, creditBytes: 64 * MIB };
  const get = Buffer.from(`GET /v1/logs/${log}/records?from=earliest HTTP/1.1\r\nHost: localhost\r\n\r\n`);
  const kafkaFetch = encodeRequest(FETCH, fetchRequest({ [log]: 0 }, { partitionMaxBytes: 4 * MIB }));
  return {
    fetch: Buffer.concat([OPENING, ...fetches]),
    subscribe: Buffer.concat([
      OPENING,
      frame(Op.SUBSCRIBE, 2, (w) => messages.subscribeRequest.write(w, subscribe)),
    ]),
    http: Buffer.concat(repeated(() => get)),
    sqs: Buffer.concat(repeated(() => sqs('ReceiveMessage', { QueueUrl, VisibilityTimeout: 0 }))),
    kafka: Buffer.concat(repeated(() => kafkaFetch)),
  };
}

export class SlowClients {
  readonly sockets: Socket[] = [];
  readonly #port: number;

  constructor(port: number) {
    this.#port = port;
  }

  /** Sends the bytes, and reads nothing. */
  send(bytes: Buffer): Socket {
    const socket = connect(this.#port, '127.0.0.1').on('error', () => {});
    this.sockets.push(socket);
    socket.pause().write(bytes);
    return socket;
  }

  /** Sends half of the bytes at once, and the rest slowly. */
  trickle(bytes: Buffer): void {
    let sent = bytes.length >> 1;
    const socket = this.send(bytes.subarray(0, sent));
    const timer = setInterval(() => {
      socket.write(bytes.subarray(sent, sent + TRICKLE.size));
      sent += TRICKLE.size;
    }, TRICKLE.everyMs);
    socket.once('close', () => clearInterval(timer));
  }

  close(): void {
    for (const socket of this.sockets) socket.destroy();
  }
}

// A client of the NATS text protocol, for all benchmarks that compare with JetStream.
import { setTimeout as delay } from 'node:timers/promises';
import { dial, lineOn } from './queues/line.mjs';

const CR = 13;
let connections = 0;

/** The bytes that open a connection and subscribe it to `subject`. */
export function greeting(subject) {
  return `CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\nSUB ${subject} 1\r\n`;
}

/** The bytes of one message. An empty `reply` asks for no response. */
export function publication(subject, reply, body) {
  return `PUB ${subject} ${reply} ${body.length}\r\n${body}\r\n`;
}

export class NatsConnection {
  /** The connection receives every subject that is one token below this one. */
  inbox = `i${process.pid}-${++connections}`;
  /** Receives each message that is not a response, such as a delivery: its reply subject, subject and body's range. */
  onDelivery = null;
  #socket;
  #send;
  #pending = new Map();
  #lastId = 0;

  constructor(socket) {
    this.#socket = socket;
    this.#send = lineOn(socket, (buffer, at) => this.#parse(buffer, at));
    this.#send(greeting(`${this.inbox}.*`));
  }

  /** A push consumer starts only when its subject has a subscription without wildcards. */
  subscribe(subject) {
    this.#send(`SUB ${subject} ${subject}\r\n`);
  }

  publish(subject, body, reply = '') {
    this.#send(publication(subject, reply, body));
  }

  /** Resolves with the bodies of the responses. Only a batch has more than one. */
  request(subject, body, { header, isBatch = false } = {}) {
    const reply = `${this.inbox}.${++this.#lastId}`;
    if (header === undefined) {
      this.publish(subject, body, reply);
    } else {
      const head = `NATS/1.0\r\n${header}\r\n\r\n`;
      this.#send(
        `HPUB ${subject} ${reply} ${head.length} ${head.length + body.length}\r\n${head}${body}\r\n`,
      );
    }
    return new Promise((resolve, reject) =>
      this.#pending.set(reply, { resolve, reject, isBatch, bodies: [] }),
    );
  }

  close() {
    this.#socket.destroy();
  }

  #parse(buffer, at) {
    const lineEnd = buffer.indexOf(CR, at);
    const start = lineEnd + 2;
    if (lineEnd < 0 || start > buffer.length) return -1;
    const words = buffer.latin1Slice(at, lineEnd).split(' ');
    const [verb, subject, , reply] = words;
    if (verb === '-ERR') throw new Error(words.join(' '));
    if (verb === 'PING') this.#send('PONG\r\n');
    if (verb !== 'MSG' && verb !== 'HMSG') return start;
    const end = start + Number(words.at(-1));
    if (end + 2 > buffer.length) return -1;
    const bodyStart = verb === 'HMSG' ? start + Number(words.at(-2)) : start;
    if (subject.startsWith(this.inbox)) {
      this.#respond(subject, buffer.latin1Slice(start, bodyStart), buffer.latin1Slice(bodyStart, end));
    } else {
      this.onDelivery(reply, subject, buffer, bodyStart, end);
    }
    return end + 2;
  }

  /** The status 204 ends a batch. Every other status is an error. */
  #respond(subject, head, body) {
    const request = this.#pending.get(subject);
    if (request === undefined) return;
    const hasStatus = head.startsWith('NATS/1.0 ');
    if (!hasStatus) request.bodies.push(body);
    if (!hasStatus && request.isBatch) return;
    this.#pending.delete(subject);
    if (hasStatus && !head.startsWith('NATS/1.0 204')) request.reject(new Error(head.trim()));
    else request.resolve(request.bodies);
  }
}

/**
 * Repeats the request that creates a stream or a consumer until the response names its leader, and resolves with
 * the leader's port. The servers must be named n0, n1 and n2, in the order of `ports`.
 */
export async function createReplicated(ports, subject, settings) {
  let response = '';
  for (let attempt = 0; attempt < 100; attempt++) {
    const connection = new NatsConnection(dial(ports[0]).on('error', () => {}));
    const request = connection.request(subject, JSON.stringify(settings)).catch(({ message }) => message);
    response = String(await Promise.race([request, delay(500, '')]));
    connection.close();
    const leader = /"leader":"n(\d)"/.exec(response);
    if (leader !== null) return ports[leader[1]];
    await delay(300);
  }
  throw new Error(`${subject} gets no leader: ${response}`);
}

// Datagrams on the same port number as the connections, for the gossip between nodes. They carry nothing that must
// arrive: one that cannot be sent is lost, like one that the network drops. Names are resolved beside it (dial.ts), so
// that no packet waits for a name server.
import { createSocket } from 'node:dgram';
import type { Socket } from 'node:dgram';
import { isIPv4, isIPv6 } from 'node:net';
import { formatAddress, parseAddress } from '../text/units.ts';
import type { Address } from '../text/units.ts';
import { resolveHost } from './dial.ts';

/** An address that a name had is used for so long before the name is asked for again. */
const RESOLVED_MS = 10_000;
/** A name that is not known, such as that of a new pod, is asked for again sooner. */
const UNKNOWN_MS = 500;
/** Names that are remembered. */
const NAMES_MAX = 10_000;

interface Resolved {
  /** '' = not known yet. */
  ip: string;
  untilMs: number;
  /** When a packet was last dropped because the name was not known. */
  missedMs: number;
}

export class Datagrams {
  readonly #socket: Socket;
  readonly #isIPv6: boolean;
  readonly #monotonicMs: () => number;
  readonly #names = new Map<string, Resolved>();
  #isClosed = false;

  /**
   * `receive` gets each packet, which may be kept, and where it came from. Rejects with the errno error when the port is
   * taken or not allowed. A packet is dropped if `acceptsSource` returns false for its IP address.
   */
  static async open(
    { host, port }: Address, monotonicMs: () => number, receive: (packet: Buffer, address: string) => void,
    acceptsSource: (address: string) => boolean = () => true,
  ): Promise<Datagrams> {
    const [address = host] = await resolveHost(host);
    // Only addresses are given to it: without this it would ask the thread pool about each of them.
    const lookup = (name: string, _options: unknown, callback: (error: null, address: string) => void): void => callback(null, name);
    const socket = createSocket({ type: isIPv6(address) ? 'udp6' : 'udp4', lookup: lookup as never });
    await new Promise<void>((resolve, reject) => {
      socket.once('error', reject);
      socket.bind({ address, port }, resolve);
    });
    // Of a packet that could not be sent: it counts as lost.
    socket.on('error', () => {});
    socket.on('message', (packet, from) => {
      if (acceptsSource(from.address)) receive(packet, formatAddress({ host: from.address, port: from.port }));
    });
    return new Datagrams(socket, isIPv6(address), monotonicMs);
  }

  private constructor(socket: Socket, isV6: boolean, monotonicMs: () => number) {
    this.#socket = socket;
    this.#isIPv6 = isV6;
    this.#monotonicMs = monotonicMs;
  }

  /** Never throws: addresses come from other nodes, and a late answer may come after `close`. */
  send(address: string, packet: Buffer): void {
    if (this.#isClosed) return;
    try {
      const { host, port } = parseAddress(address);
      const ip = isIPv4(host) || isIPv6(host) ? host : this.#resolve(host);
      if (ip === '') return;
      this.#socket.send(packet, port, this.#isIPv6 && isIPv4(ip) ? `::ffff:${ip}` : ip, () => {});
    } catch {
      // dgram throws for some packets that it cannot send, and calls back for others. Both are lost.
    }
  }

  /** How long ago a packet for that address was dropped because its name was not known; Infinity = never. */
  sinceUnknownMs(address: string): number {
    const missedMs = this.#names.get(address.replace(/:\d+$/, ''))?.missedMs ?? -Infinity;
    return this.#monotonicMs() - missedMs;
  }

  /** What is known of a name; '' while nothing is. */
  #resolve(host: string): string {
    const nowMs = this.#monotonicMs();
    if (this.#names.size >= NAMES_MAX) this.#names.clear();
    const known = this.#names.get(host) ?? { ip: '', untilMs: -Infinity, missedMs: -Infinity };
    this.#names.set(host, known);
    if (nowMs >= known.untilMs) void this.#lookUp(host, known);
    if (known.ip === '') known.missedMs = nowMs;
    return known.ip;
  }

  async #lookUp(host: string, known: Resolved): Promise<void> {
    known.untilMs = Infinity;
    const found = await resolveHost(host);
    known.ip = found.find((ip) => this.#isIPv6 || isIPv4(ip)) ?? found[0] ?? known.ip;
    known.untilMs = this.#monotonicMs() + (known.ip === '' ? UNKNOWN_MS : RESOLVED_MS);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.close();
  }
}

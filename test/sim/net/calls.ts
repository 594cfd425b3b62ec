// Questions between nodes and their answers, as connections carry them: lost with a connection, held up behind a partition,
// or answered by a process that has started since.
//
// Invariant: whoever asks hears an answer or an error within its time, unless its own process ends first.
import { CallError } from '../../../src/peers/calls.ts';
import type { SimProcess } from '../node/process.ts';
import type { Network, Route } from './network.ts';

export interface Asker {
  readonly nodeId: string;
  readonly name: string;
}

/** Who can be asked. */
export interface Asked extends Asker {
  readonly process: SimProcess | null;
  /** Rejects with an error whose message the asker gets. */
  answer(from: Asker, topic: number, question: Buffer): Promise<Buffer>;
}

/** What is on its way from one host to another, on one connection at a time. */
interface Line {
  /** Grows when the connection breaks: what it carried is lost. */
  connection: number;
  /** When the last question arrives. */
  lastUs: number;
}

const lines = new WeakMap<Route, Line>();

function lineOf(route: Route): Line {
  let line = lines.get(route);
  if (line === undefined) lines.set(route, (line = { connection: 0, lastUs: 0 }));
  return line;
}

/** Rejects with CallError. */
export function ask(network: Network, from: SimProcess, asker: Asker, to: Asked, topic: number, question: Buffer, timeoutMs: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const fail = (why: string, maybeDone: boolean) => (): void => reject(new CallError(why, maybeDone));
    from.later(timeoutMs * 1000, fail('no answer in time', true));
    const back = network.route(to.name, from.name);
    const lost = (): void => from.later(0, fail('the connection broke', true));
    const recipient = to.process;
    travel(network, network.route(from.name, to.name), lost, () => {
      const { process } = to;
      // A connection needs a handshake, so a process that has ended cannot reach one that has started since.
      if (!from.alive && process !== recipient) return;
      const reply = (then: () => void): void => travel(network, back, lost, () => from.later(0, then));
      if (process === null) return reply(fail('refused', false));
      process.later(0, () => {
        to.answer(asker, topic, question).then((answer) => reply(() => resolve(answer)), (error: Error) => reply(fail(error.message, true)));
      });
    });
  });
}

/** Arrives in order, late where the route is blocked. When the connection breaks, all that is on it is lost. */
function travel(network: Network, route: Route, lost: () => void, arrive: () => void): void {
  const { prng, options, scheduler, healed } = network;
  const line = lineOf(route);
  if (!healed && prng.chance(options.lossChance)) line.connection++;
  const { connection } = line;
  line.lastUs = Math.max(line.lastUs, network.arrivalUs(route));
  const end = (): void => (connection === line.connection ? arrive() : lost());
  scheduler.at(line.lastUs, () => {
    if (!route.blocked) return end();
    if (prng.chance(0.5)) line.connection++;
    route.waiting.add({ routeOpened: end });
  });
}

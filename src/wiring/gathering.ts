// Gives a single node the real ports for gathering writers. A wait polls, because Node has no timer below 1 ms, so only a
// server with a process of its own gathers: the event loop of an embedded server belongs to its application.
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { Habit } from '../tls/gather-rule.ts';
import { Gathering } from '../tls/gathering.ts';
import type { Turn } from '../tls/turn.ts';
import { monotonicMs } from './monotonic.ts';

/** A nap leaves the processor to the writers. The kernel's timer slack makes it last about 0.07 ms. */
const NAP_MS = 0.01;
/** With less time left, a nap would be a large part of the wait. */
const NAP_ABOVE_MS = 0.25;

let napCell: Int32Array | null = null;

/** Call this before the node starts. */
export function allowGathering(): void {
  napCell ??= new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
}

export function gatheringFor(turn: Turn): Gathering | undefined {
  return napCell === null ? undefined : new Gathering(turn, { monotonicMs, poll });
}

/** Includes the writers that use HTTP. A `Connection` reports its own input and output. */
export function gatherHttpWriters(http: Server, gathering: Gathering): void {
  const habits = new WeakMap<object, Habit>();
  http.prependListener('request', ({ method, socket }: IncomingMessage, response: ServerResponse) => {
    if (method !== 'POST') return;
    const habit = habits.get(socket) ?? habits.set(socket, new Habit()).get(socket)!;
    gathering.noteInput(habit, monotonicMs());
    response.on('prefinish', () => gathering.noteOutput(habit));
  });
}

function poll(task: () => void, leftMs: number): void {
  if (leftMs > NAP_ABOVE_MS) Atomics.wait(napCell!, 0, 0, NAP_MS);
  setImmediate(task);
}

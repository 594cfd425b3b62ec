// Repeats the requests that an election interrupts, as an application must. Any other error fails the check.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';

const ATTEMPTS_MAX = 20;
const PAUSE_MS = 500;
/** After an unknown outcome, these codes mean that the earlier attempt has succeeded. */
const ALREADY_DONE = ['LOG_EXISTS', 'LOG_NOT_FOUND', 'GROUP_NOT_FOUND', 'CURSOR_MISMATCH'];
/** Kafka's codes for an absent or changed leader or coordinator, and for a timeout. */
const KAFKA_INTERRUPTIONS = [5, 6, 7, 14, 15, 16];

export const interruptions: string[] = [];

/** `interruptionOf` returns null for a final response. */
export async function repeat<T>(
  send: () => Promise<T>,
  interruptionOf: (response: T) => string | null,
): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    const response = await send();
    const interruption = interruptionOf(response);
    if (interruption === null || attempt === ATTEMPTS_MAX) return response;
    interruptions.push(interruption);
    await sleep(PAUSE_MS);
  }
}

/** `send` resolves with Kafka's error code. */
export async function kafkaSucceeds(send: () => Promise<number>): Promise<void> {
  assert.equal(
    await repeat(send, (code) => (KAFKA_INTERRUPTIONS.includes(code) ? `Kafka ${code}` : null)),
    0,
  );
}

function callAcrossElections(call: () => unknown, attempt = 1): unknown {
  const result = call();
  if (!(result instanceof Promise)) return result;
  return result.catch(async (error) => {
    if (attempt > 1 && ALREADY_DONE.includes(error.code)) return;
    if (error.code !== 'LEADERSHIP_LOST' || attempt === ATTEMPTS_MAX) throw error;
    interruptions.push(error.code);
    await sleep(PAUSE_MS);
    return callAcrossElections(call, attempt + 1);
  });
}

/** Wraps the methods of a client, and those of its parts, such as `logs`. */
export function acrossElections<T extends object>(client: T): T {
  return new Proxy(client, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name);
      if (typeof value === 'function')
        return (...args: unknown[]) => callAcrossElections(() => value.apply(target, args));
      return typeof value === 'object' && value !== null ? acrossElections(value) : value;
    },
  });
}

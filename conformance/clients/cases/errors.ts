// Error answers: the class decides, whatever the code.
import { Skip } from '../../engine/failure.ts';
import { tlv } from '../../wire/codec.ts';
import { OUTCOME_UNKNOWN, RETRIABLE } from '../../wire/errors.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { APPENDS, LOG } from '../context.ts';
import type { Request } from '../server/request.ts';
import { refusal } from '../server/request.ts';
import { storedOnceOrUnknown } from './help.ts';

const define = clientArea('errors');
const UNKNOWN_CODE = 599;
const UNKNOWN_BITS = 0xf0;
const RETRY_AFTER_MS = 400;
/** Timers may fire a little early. */
const TIMER_SLACK_MS = 20;
/** Scaled, since on a slow machine a client that never pauses has few tries too. */
const REFUSING_MS = 2_000;
/** Within that time. A pause that begins with a millisecond and grows by a fifth stays below it. */
const TRIES_MAX = 60;

/** Returns the command's number and its request. */
async function holdAppend(t: ClientContext): Promise<[number, Request]> {
  await t.connectAndAppend();
  const n = t.append('x');
  return [n, await t.hold(APPENDS)];
}

async function failsPermanently(t: ClientContext, bits: number): Promise<void> {
  const [n, request] = await holdAppend(t);
  request.refuse({ code: UNKNOWN_CODE, class: bits, ext: [tlv(0x6001, Buffer.from('new'))] });
  const { error } = await t.answer(n);
  t.equal(t.server.values(LOG), ['first'], 'the log');
  const isRight = error !== undefined && !error.retriable && !error.outcome_unknown;
  t.check(isRight, 'the outcome', 'an error that is neither retriable nor of unknown outcome', error);
  await t.ok(t.append('y'));
}

async function mayBeRepeated(t: ClientContext, bits: number): Promise<void> {
  const [n, request] = await holdAppend(t);
  request.refuse({ code: UNKNOWN_CODE, class: bits });
  const { error } = await t.answer(n);
  t.equal(t.server.values(LOG), error === undefined ? ['first', 'x'] : ['first'], 'the log');
  const isRight = error === undefined || (error.retriable === true && !error.outcome_unknown);
  t.check(isRight, 'the outcome', 'success, or a retriable error of known outcome', error);
}

async function isInDoubt(t: ClientContext, code: number, bits: number): Promise<void> {
  const [n, request] = await holdAppend(t);
  request.takeEffect();
  request.refuse({ code, class: bits });
  await storedOnceOrUnknown(t, n, 'x');
}

/** Refuses appends for as long as `refuses` says. Returns the requests of one command, if it is repeated. */
async function tries(t: ClientContext, retryAfterMs: number, refuses: (all: Request[]) => boolean) {
  await t.connectAndAppend();
  const all: Request[] = [];
  t.server.on(APPENDS, (request) => {
    all.push(request);
    if (refuses(all)) request.refuse(refusal('OVERLOADED', { retryAfterMs }));
    else request.serve();
  });
  await t.answer(t.append('x'));
  t.check(all.length > 0, 'the append', 'a request', 'none');
  if (all.length === 1) throw new Skip('retries', 'the client leaves the repeat to its caller');
  return all;
}

export const errorCases = [
  define('unknown-permanent', 'ERR-8 TYPE-24', 'An unknown code without class bits is final.', (t) =>
    failsPermanently(t, 0),
  ),
  define('unknown-retriable', 'ERR-8', 'An unknown code with bit 01 is repeated, or called retriable.', (t) =>
    mayBeRepeated(t, RETRIABLE),
  ),
  define('unknown-outcome', 'ERR-8', 'An unknown code with bit 02 is an unknown outcome.', (t) =>
    isInDoubt(t, UNKNOWN_CODE, OUTCOME_UNKNOWN),
  ),
  define('unknown-bits', 'ERR-11', 'Unknown class bits do not make an error retriable.', (t) =>
    failsPermanently(t, UNKNOWN_BITS),
  ),
  define('unknown-bits-retriable', 'ERR-11', 'Unknown class bits do not hide bit 01.', (t) =>
    mayBeRepeated(t, UNKNOWN_BITS | RETRIABLE),
  ),
  define('leadership-lost', 'ERR-9', 'An append that was stored before LEADERSHIP_LOST is there once.', (t) =>
    isInDoubt(t, refusal('LEADERSHIP_LOST').code, RETRIABLE | OUTCOME_UNKNOWN),
  ),
  define('retry-after', 'ERR-10', 'The client waits retry_after_ms before it tries again.', async (t) => {
    const [first, second] = await tries(t, RETRY_AFTER_MS, (all) => all.length === 1);
    const waitedMs = Math.round(second!.receivedMs - first!.receivedMs);
    t.check(
      waitedMs >= RETRY_AFTER_MS - TIMER_SLACK_MS,
      'the pause',
      `${RETRY_AFTER_MS} ms or more`,
      waitedMs,
    );
  }),
  define('backoff', 'ERR-10', 'Without advice the client pauses between its tries.', async (t) => {
    const refusingMs = REFUSING_MS * t.settings.scale;
    const isEarly = (all: Request[]): boolean => performance.now() < all[0]!.receivedMs + refusingMs;
    const { length } = await tries(t, 0, (all) => all.length <= TRIES_MAX && isEarly(all));
    t.check(length <= TRIES_MAX, `the tries in ${refusingMs} ms`, `at most ${TRIES_MAX}`, length);
  }),
];

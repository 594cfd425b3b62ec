// Telling a dead server from a slow one. These cases wait for the protocol's own timers.
import { Skip } from '../../engine/failure.ts';
import { batchOf } from '../../wire/batch.ts';
import type { Adapter } from '../adapter.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { APPENDS, LOG, START_MS } from '../context.ts';
import type { Connection } from '../server/connection.ts';
import type { Request } from '../server/request.ts';
import { fill, storedOnceOrUnknown } from './help.ts';
import { FOUR, followTwo, READS, resumed, seen, waitingAt } from './reading.ts';

const define = clientArea('session');
/** The least that a server may grant. */
const IDLE_MS = 5_000;
const IDLE_NEVER = 0xffff_ffff;
const DEFAULT_TIMEOUT_MS = 30_000;
const HANDSHAKE_MS_MAX = 30_000;
const MARGIN_MS = 10_000;
const WAIT_MS_MAX = 120_000;

/** Waits for the client to abandon the connection of `request`, which has fallen silent, or to end command `n`. */
async function givesUp(t: ClientContext, request: Request, n: number): Promise<void> {
  const { op, fields, connection } = request;
  // A client that asked for its own idle time may rely on that, whatever this server has granted.
  const asked = t.server.requestsOf(['HELLO']).at(-1)!.fields['idle_ms'] as number;
  const idleMs = asked === IDLE_NEVER ? DEFAULT_TIMEOUT_MS : Math.max(asked, IDLE_MS);
  const ownMs = Math.max(Number(fields['max_wait_ms'] ?? fields['timeout_ms'] ?? 0), DEFAULT_TIMEOUT_MS);
  const limitMs = Math.max(idleMs, op === 'SUBSCRIBE' ? 0 : ownMs) + MARGIN_MS;
  if (limitMs > WAIT_MS_MAX) throw new Skip('timeout', `the client may wait for ${limitMs} ms`);
  const connections = t.server.connections.length;
  const hasGivenUp = (): boolean =>
    connection.endedBy !== null || t.server.connections.length > connections || t.adapter.answers.has(n);
  await t.journal.until('the client to abandon the silent connection', limitMs + t.patienceMs, hasGivenUp);
}

/** Runs `wait` while a reader is at the end of the log. The reader must still use its connection afterwards. */
async function keepsConnection(t: ClientContext, wait: () => Promise<void>): Promise<void> {
  t.server.hello.idle_ms = IDLE_MS;
  const n = await followTwo(t);
  const { connection } = await waitingAt(t, 2n, n);
  // The server's PINGs show that it is alive. If the suite itself is held up, the client may rightly give up.
  let [id, pingedMs, gapMs] = [0, performance.now(), 0];
  const measureGap = (): void => {
    gapMs = Math.max(gapMs, performance.now() - pingedMs);
    pingedMs = performance.now();
  };
  const timer = setInterval(() => {
    measureGap();
    connection.ping(++id, Buffer.alloc(0));
  }, IDLE_MS / 5);
  await wait().finally(() => clearInterval(timer));
  measureGap();
  connection.ping(++id, Buffer.alloc(0));
  await t.until('the response to a PING', () => connection.pongs.has(id) || connection.endedBy !== null);
  if (connection.endedBy !== null && gapMs > IDLE_MS / 2)
    throw new Skip('busy', 'the machine is too busy to send PINGs in time');
  t.equal(connection.endedBy, null, 'who has ended the connection');
  fill(t, [batchOf('c', 'd')]);
  t.equal(seen(await t.ok(n)), FOUR, 'the records');
}

async function outlastIdleTime(t: ClientContext): Promise<void> {
  await t.journal.within(IDLE_MS + 1_500, () => undefined);
}

async function leavesSilentRead(t: ClientContext, isSecondConnection: boolean): Promise<void> {
  t.server.hello.idle_ms = IDLE_MS;
  const n = await followTwo(t);
  let waiting = await waitingAt(t, 2n, n);
  if (isSecondConnection) {
    t.server.dropConnections();
    const resent = (): Request | undefined =>
      t.server.requestsOf(READS).find(({ connection }) => connection.endedBy === null);
    await t.until('a read on a new connection', () => resent() ?? t.adapter.answers.get(n));
    if (resent() === undefined) t.equal(seen(await resumed(t, n)), FOUR, 'the records');
    waiting = resent()!;
  }
  waiting.connection.isSilent = true;
  fill(t, [batchOf('c', 'd')]);
  await givesUp(t, waiting, n);
  const answer = await t.answer(n);
  if (answer.error === undefined) t.equal(seen(answer), FOUR, 'the records');
}

/** The first connection to the client's only address gets no response. The client must close or replace it. */
async function leavesSilentHandshake(
  t: ClientContext,
  adapter: Adapter,
  node: string,
  step: string,
): Promise<void> {
  const connections = (): Connection[] => t.server.connections.filter((one) => one.node === node);
  const connect = adapter.send('connect', { addresses: [node] });
  const hasFailed = (n: number): boolean => adapter.answers.get(n)?.error !== undefined;
  const append = (): number => adapter.send('append', { log: LOG, value: 'x' });
  // A library may connect only for a request. After a timeout it may also keep the socket until the next request.
  t.journal.whenever(
    () => adapter.answers.has(connect) && !hasFailed(connect),
    () => {
      const first = append();
      t.journal.whenever(() => hasFailed(first), append);
    },
  );
  const silent = await t.journal.until('a connection', START_MS * t.settings.scale, () => connections()[0]);
  await t.journal.until(
    `the client to abandon a connection without a response to its ${step}`,
    HANDSHAKE_MS_MAX + t.patienceMs,
    () => silent.endedBy !== null || connections().length > 1 || hasFailed(connect),
  );
}

export const livenessCases = [
  define('silent-read', 'CLIENT-41', 'A reader does not wait forever on a silent connection.', (t) =>
    leavesSilentRead(t, false),
  ),
  define(
    'silent-after-reconnect',
    'CLIENT-41',
    'A reader also notices that its second connection is silent.',
    (t) => leavesSilentRead(t, true),
  ),
  define(
    'silent-append',
    'CLIENT-41 FRAME-28',
    'An append on a silent connection ends, and is stored once.',
    async (t) => {
      t.server.hello.idle_ms = IDLE_MS;
      await t.connectAndAppend();
      const n = t.append('x');
      const request = await t.hold(APPENDS);
      request.connection.isSilent = true;
      request.takeEffect();
      await givesUp(t, request, n);
      await storedOnceOrUnknown(t, n, 'x');
    },
  ),
  define('long-wait', 'CLIENT-42', 'A read may wait for longer than idle_ms.', (t) =>
    keepsConnection(t, () => outlastIdleTime(t)),
  ),
  define('slow-frame', 'CLIENT-42', 'One frame may take longer than idle_ms to arrive.', async (t) => {
    const value = 'r'.repeat(10_000);
    t.server.hello.idle_ms = IDLE_MS;
    fill(t, [batchOf(value)], 'slow');
    await t.connectAndAppend();
    const n = t.send('read', { log: 'slow', from: 0 });
    const request = await t.hold(['FETCH', 'SUBSCRIBE'], n);
    await request.connection.throttleDuring(async () => {
      request.serve();
      await t.journal.within(2 * IDLE_MS, () => request.connection.endedBy ?? undefined);
    });
    t.equal(request.connection.endedBy, null, 'who has ended the connection');
    t.equal((await t.ok(n)).records?.[0]?.value, value, 'the record');
  }),
  define('paused', 'CLIENT-42', "The client's own pause does not count as the server's silence.", (t) =>
    keepsConnection(t, async () => {
      if (process.platform === 'win32') throw new Skip('pid', 'this system cannot pause a process');
      await t.adapter.pauseDuring(() => outlastIdleTime(t));
      await t.allowFor(300);
    }),
  ),
  define(
    'silent-address',
    'CLIENT-44',
    'The client tries the next address if one never responds.',
    async (t) => {
      const addresses = [await t.server.addNode(), await t.server.addNode()];
      t.server.onConnection = (connection) => {
        connection.isSilent = connection.node === t.server.connections[0]!.node;
      };
      // A library may connect at once, or at its first request.
      const succeeds = async (n: number): Promise<void> => {
        await t.journal.within(MARGIN_MS, () => t.adapter.answers.get(n));
        await t.ok(n);
      };
      await succeeds(t.send('connect', { addresses }));
      await succeeds(t.append('x'));
      t.equal(t.server.values(LOG), ['x'], 'the log');
    },
  ),
  define(
    'silent-handshake',
    'CLIENT-74',
    'A client with one address does not wait forever for a handshake.',
    async (t) => {
      const [beforePreface, beforeHello] = [await t.server.addNode(), await t.server.addNode()];
      const isFirstAt = (node: string, connection: Connection): boolean =>
        connection === t.server.connections.find((one) => one.node === node);
      t.server.onConnection = (connection) => {
        connection.isSilent = isFirstAt(beforePreface, connection);
      };
      t.server.on(['HELLO'], (request) => {
        if (isFirstAt(beforeHello, request.connection)) request.connection.isSilent = true;
        else request.serve();
      });
      // Two processes wait for their timeouts at the same time.
      await Promise.all([
        leavesSilentHandshake(t, t.adapter, beforePreface, 'preface'),
        leavesSilentHandshake(t, t.startAdapter(), beforeHello, 'HELLO'),
      ]);
    },
  ),
  define(
    'outage',
    'CLIENT-43',
    'The client pauses between attempts to reconnect, and then resumes.',
    async (t) => {
      const [outageMs, attemptsMax] = [2_000 * t.settings.scale, 60];
      const n = await followTwo(t);
      const endMs = performance.now() + outageMs;
      t.server.onConnection = (connection) => {
        if (performance.now() < endMs && connection.number <= attemptsMax) connection.drop();
      };
      t.server.dropConnections();
      fill(t, [batchOf('c', 'd')]);
      await t.journal.within(outageMs + t.patienceMs, () => t.adapter.answers.get(n));
      t.equal(seen(await resumed(t, n)), FOUR, 'the records');
      const { length } = t.server.connections;
      t.check(length <= attemptsMax, `the connections in ${outageMs} ms`, `at most ${attemptsMax}`, length);
    },
  ),
];

// The events and the closing of both kinds of stream, on a real server.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll } from '../../support/sidecar.ts';
import { createLog, Events, serveLinks } from '../links/support.ts';
import { type Headers, head, Raw, send } from '../support.ts';

const test = suite('http/streams/events');
const TEXT = { 'content-type': 'text/plain' };
const CLOSE = { 'stream-closed': 'true' };
const LAST_CHUNK = '\r\n0\r\n\r\n';
let server = null;
let chat = null;

test.before(async () => {
  server = await serveLinks();
  chat = await createLog(server);
});
test.after(endAll);

function textOf({ text }: Events): string {
  const blocks = text.split('\n\n').filter((block) => block.startsWith('event: data\n'));
  return blocks
    .map((block) => [...block.matchAll(/^data: ?(.*)$/gm)].map(([, line]) => line).join('\n'))
    .join('');
}

for (const [kind, prefix] of [
  ['a log', ''],
  ['a stream under a key', 'chat/'],
]) {
  const create = async (name: string, headers: Headers = TEXT) => {
    const url = `http://${server.address}/v1/stream/${prefix}${name}`;
    assert.is((await send(url, 'PUT', undefined, headers)).status, 201);
    return { url, eventsUrl: `${prefix ? chat.link(name, { stream: true }) : url}?live=sse&offset=-1` };
  };

  test(`${kind} sends whole characters, live and after resuming at any byte`, async () => {
    const { url, eventsUrl } = await create('bytes');
    const live = await new Events(eventsUrl).caughtUp();
    const resumptions = [];
    for (const byte of Buffer.from('ü\r\n東🌍.')) {
      const id = (await send(url, 'POST', Buffer.of(byte), TEXT)).headers.get('stream-next-offset');
      await chat.append('another key', 'between');
      await live.sees(new RegExp(`"${id}".*\nid: ${id}\n\n`));
      resumptions.push({ id, shown: textOf(live) });
    }
    await send(url, 'POST', Buffer.of(0xe6), { ...TEXT, ...CLOSE });
    const expected = 'ü\n東🌍.\ufffd';
    assert.is(textOf(await live.ended()), expected);
    for (const { id, shown } of resumptions) {
      assert.is(shown + textOf(await new Events(`${eventsUrl}&lastEventId=${id}`).ended()), expected, id);
    }
  });

  test(`${kind} prefers the header to lastEventId, sets a retry delay, and stops after its end`, async () => {
    const { url, eventsUrl } = await create('resumed');
    const append = async (text: string, headers = {}) =>
      (await send(url, 'POST', text, { ...TEXT, ...headers })).headers.get('stream-next-offset');
    const [first, second, last] = [await append('a'), await append('b'), await append('c', CLOSE)];
    const events = await new Events(`${eventsUrl}&lastEventId=${first}`, { 'last-event-id': second }).ended();
    assert.is(textOf(events), 'c');
    assert.match(events.text, /^retry: 1000$/m);
    assert.is((await new Events(`${eventsUrl}&lastEventId=${last}%3Aclosed`).ended()).status, 204);
    assert.is((await new Events(`${eventsUrl}&lastEventId=nonsense`).ended()).status, 400);
  });

  test(`${kind} that is closed says so before any other refusal`, async () => {
    const json = { 'content-type': 'application/json' };
    const { url } = await create('closed', json);
    const by = (id: string, epoch: number) => ({
      ...json,
      'producer-id': id,
      'producer-epoch': String(epoch),
      'producer-seq': '0',
    });
    const closing = await send(url, 'POST', '1', { ...by('a', 1), ...CLOSE });
    const end = closing.headers.get('stream-next-offset');
    const post = async (body: string | undefined, sent: Headers, names: string[]) => {
      const { status, headers } = await send(url, 'POST', body, sent);
      return [status, ...['stream-closed', ...names].map((name) => headers.get(name))];
    };
    for (const [body, headers] of [
      ['2', by('a', 0)],
      ['2', TEXT],
      ['{', json],
      ['[]', json],
    ]) {
      assert.equal(await post(body, headers, ['stream-next-offset']), [409, 'true', end]);
    }
    const producer = ['producer-epoch', 'producer-seq'];
    assert.equal(await post('1', { ...by('a', 1), ...CLOSE }, producer), [204, 'true', '1', '0']);
    assert.equal(await post(undefined, { ...by('b', 3), ...CLOSE }, producer), [204, 'true', '3', null]);
  });

  test(`${kind} breaks the response after an error only for a client that would not notice it`, async () => {
    const { url, eventsUrl } = await create('deleted');
    const { port, pathname, search } = new URL(eventsUrl);
    const accept = 'Accept: text/event-stream';
    const readers = [[accept], [accept, 'Cache-Control: no-cache'], ['Accept: */*']].map(
      (headers) => new Raw(Number(port), head('GET', pathname + search, ...headers)),
    );
    for (const reader of readers) await reader.sees(/upToDate/);
    const closed = readers.map(({ socket }) => new Promise((resolve) => socket.once('close', resolve)));
    await Promise.all([send(url, 'DELETE'), ...closed]);
    for (const { received } of readers) assert.match(received, 'event: error');
    assert.equal(
      readers.map(({ received }) => received.endsWith(LAST_CHUNK)),
      [false, true, true],
    );
  });
}

test.run();

import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { needsErrorEvent } from '../../src/http/event-source.ts';

const test = suite('http/event-source');

test('only the first request to a stream that is a log keeps its 503', () => {
  const needsEvent = (path, headers) =>
    needsErrorEvent({
      method: 'GET',
      url: `${path}${path.includes('?') ? '&' : '?'}live=sse`,
      headers: { accept: 'text/event-stream', ...headers },
    });
  assert.is(needsEvent('/v1/stream/chat'), false);
  assert.is(needsEvent('/v1/stream/chat', { 'last-event-id': '1' }), true);
  assert.is(needsEvent('/v1/stream/chat?lastEventId=1'), true);
  assert.is(needsEvent('/v1/stream/chat/7'), true);
  assert.is(needsEvent('/v1/logs/chat/records'), true);
});

test.run();

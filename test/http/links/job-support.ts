// A task queue whose output is written over HTTP, as a worker in any language can write it.
import * as assert from 'uvu/assert';
import { encodeJobId } from '../../../src/wire/groups/job-id.ts';
import { formatLink } from '../../../src/wire/streams/signed-link.ts';
import { withClient } from '../../support/clients.ts';
import { send } from '../support.ts';
import { SECRET } from './support.ts';

export const RESET = null;

export function linkTo(node, log, id) {
  const grant = { mode: 'job', log, key: Buffer.from(id), expiresSeconds: 9_000_000_000 };
  return `http://${node.ready.linkAddress}${formatLink(grant, SECRET)}`;
}

/** Creates a queue with two jobs. */
export async function createQueue(log, node) {
  async function call(method, path, body) {
    const { status, text, json } = await send(`http://${node.address}/v1/logs/${log}${path}`, method, body);
    assert.ok(status < 300, text);
    return json;
  }
  await call('PUT', '', {});
  await call('PUT', '/groups/tasks', { fair: true, maxAttempts: 1 });
  await call('POST', '/records', [{ value: '0' }, { value: '1' }]);
  const { logUid } = await call('GET', '');
  const recordOf = (offset, value) => ({
    key: `output/${logUid}/${offset}`,
    headers: [['type', value === RESET ? 'reset' : 'value']],
    value: String(value),
  });
  return {
    call,
    link: (offset, via = node) => linkTo(via, log, encodeJobId({ kind: 'appended', logUid, offset })),
    createJournal: () => call('PUT', '.tasks.steps', { keyIndex: true }),
    emit: (offset, ...values) =>
      call(
        'POST',
        '.tasks.steps/records',
        values.map((value) => recordOf(offset, value)),
      ),
    cancel: (offset) => call('POST', `/groups/tasks/jobs/${offset}/cancel`),
    complete: () =>
      withClient(node.address, (client) => client.work(log, 'tasks', () => {}, { untilEmpty: true })),
  };
}

export async function eventsOf(events) {
  const { all } = await events.ended();
  return all
    .filter(({ data }) => data)
    .map(({ event, data }) => (event === 'reset' ? event : JSON.parse(data)));
}

export const end = (state, trimmed = false) => ({ state, trimmed });

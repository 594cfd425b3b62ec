// A worker of the proof in TypeScript: client.work, with a tap on its requests. history.ts has the events.
import { openSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../../src/client/client.ts';
import { GroupRequests } from '../../../../src/client/groups/requests.ts';
import { ACTIONS } from '../../../../src/wire/groups/described-groups.ts';
import { fenceOf } from '../../../../src/wire/groups/tokens.ts';

const now = () => Number(process.hrtime.bigint() / 1000n) / 1000;
const nameOf = (action) => Object.keys(ACTIONS).find((name) => ACTIONS[name] === action);

function tap(note) {
  const { claim, settle, extend } = GroupRequests.prototype;
  GroupRequests.prototype.claim = async function (options) {
    const sentAt = now();
    const answer = await claim.call(this, options);
    const at = now();
    const facts = ({ token, record, attempt }) => ({ fence: fenceOf(token), offset: record.offset, attempt });
    note('claimed', answer?.claimed.map((one) => ({ ...facts(one), sentAt, at })) ?? []);
    return answer;
  };
  GroupRequests.prototype.settle = async function (settlements) {
    const at = now();
    const sent = settlements.map(({ token, action }) => ({
      fence: fenceOf(token),
      action: nameOf(action),
      at,
    }));
    note('settling', sent);
    const outcomes = await settle.call(this, settlements);
    const heard = sent.map(({ fence }, i) => ({ fence, outcome: outcomes[i], at: now() }));
    note('settled', heard);
    return outcomes;
  };
  GroupRequests.prototype.extend = async function (tokens) {
    const sentAt = now();
    const outcomes = await extend.call(this, tokens);
    const kept = tokens
      .filter((_, i) => outcomes[i] === 'ok')
      .map((token) => ({ fence: fenceOf(token), sentAt }));
    note('extended', kept);
    return outcomes;
  };
}

export async function runWorker(address, file) {
  const fd = openSync(file, 'a');
  const note = (event, list) =>
    writeSync(fd, list.map((facts) => `${JSON.stringify({ event, ...facts })}\n`).join(''));
  tap(note);
  const client = await connect({ address, connectTimeoutMs: 120_000 });
  const handler = async ({ value, offset }, { attempt, fence }) => {
    await sleep(offset % 20);
    if (String(value) === 'kills') process.kill(process.pid, 'SIGKILL');
    if (String(value) === 'fails once' && attempt === 1) throw new Error('as planned');
    note('worked', [{ fence, at: now() }]);
  };
  await client.work('jobs', 'g', handler, { parallel: 32, onError: () => undefined });
}

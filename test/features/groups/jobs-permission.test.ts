// The permission `jobs` cannot take away the operator's way back to an earlier release.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobAction } from '../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { CHANGE_JOB } from '../../../src/wire/operations/groups.ts';
import { Worker, withGroup } from './support.ts';

const test = suite('groups/jobs-permission');

test('a cancel without admin may not raise the active version', async () => {
  const policy = { version: 0, allows: ({ name }, action) => name !== 'desk' || action === 'jobs' };
  const { world } = await withGroup({}, ['a'], { policy });
  const { activeVersion } = world.node.directory;
  const needs = [];
  Object.defineProperty(activeVersion, 'current', { get: () => (needs.length === 0 ? 2 : 3) });
  activeVersion.require = async (need) => needs.push(need.mayRaise);
  const { client, names } = await Worker.of(world, { name: 'desk' });
  const request = { ...names, offset: 0, letterOffset: NONE, action: JobAction.CANCEL };
  await client.call(CHANGE_JOB.op, CHANGE_JOB.request, request, CHANGE_JOB.response);
  assert.equal(needs, [false]);
});

test.run();

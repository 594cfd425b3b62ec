// Applications that load both builds of the library, and development servers that reload modules.
import { utimesSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import * as library from '../../../src/client/client.ts';
import { BUILT, endAll, temporaryFolder } from '../../support/sidecar.ts';
import { failureOf } from './queues.ts';

const test = suite('tasks in several modules');
test.after(endAll);
const other = createRequire(import.meta.url)(BUILT);

test('instanceof accepts the classes of another build, and still distinguishes subclasses', () => {
  const classes = Object.entries(library).filter(([, value]) => /^class\b/.test(String(value)));
  assert.ok(classes.some(([name]) => name === 'SidelogError'));
  for (const [name] of classes) {
    const instance = Object.create(other[name].prototype);
    assert.equal(
      classes.filter(([, type]) => instance instanceof type).map(([one]) => one),
      [name],
    );
  }
  class Declined extends library.JobError {}
  const values = [new Declined(''), new library.JobError(''), new other.JobError(''), null];
  assert.is(values.map((value) => value instanceof Declined).join(), 'true,false,false,false');
  assert.is(values.map((value) => value instanceof other.JobError).join(), 'true,true,true,false');
});

test('a JobError of another build decides what happens to its job', async () => {
  const queue = new library.Queue('q');
  const mode = queue.test();
  await queue.task('t', () => Promise.reject(new other.JobError('no user', { action: 'dead' }))).enqueue();
  await failureOf(mode.run());
  assert.equal([mode.jobs[0].state, mode.jobs[0].error], ['dead', 'no user']);
});

/** Returns functions that edit and evaluate modules, which share one queue. */
function project() {
  const folder = temporaryFolder();
  const queue = new library.Queue('q');
  globalThis.reloadedQueue = queue;
  let version = 0;
  return {
    queue,
    edit(name, source) {
      writeFileSync(`${folder}/${name}.mjs`, `const queue = globalThis.reloadedQueue;\n${source}`);
      utimesSync(`${folder}/${name}.mjs`, ++version, version);
    },
    load: (name) => import(`${pathToFileURL(`${folder}/${name}.mjs`)}?t=${++version}`),
  };
}

const definition = (result) => `queue.task('t', () => ${result}).cron({ everyMs: 60_000 })`;

test('a module that is evaluated again replaces its tasks and crons', async () => {
  const { queue, edit, load } = project();
  edit('tasks', `export const task = ${definition(1)};`);
  const { task } = await load('tasks');
  await load('tasks');
  edit('tasks', `\n\n${definition(2)};`);
  await load('tasks');
  edit('tasks', '');
  edit('moved', definition(3));
  await load('moved');
  const mode = queue.test();
  await task.enqueue();
  await mode.run();
  assert.is(mode.jobs[0].result, 3);
});

test('a duplicate in one module, in another module or behind a helper is still refused', async () => {
  const helper = `import { define } from './helper.mjs'; define();`;
  for (const sources of [
    [`for (const _ of [1, 2]) ${definition(1)};`],
    [`${definition(1)}; await 0; ${definition(2)};`],
    [definition(1), definition(1)],
    [helper, helper],
  ]) {
    const { edit, load } = project();
    edit('helper', `export const define = () => ${definition(1)};`);
    for (const [i, source] of sources.entries()) edit(`module${i}`, source);
    if (sources.length > 1) await load('module0');
    assert.match((await failureOf(load(`module${sources.length - 1}`))).message, 'already has the task t');
  }
});

test('crons of one name in a loop with await are refused, unless they are identical', async () => {
  const shared = `const task = queue.task('t', () => {});`;
  for (const [before, call] of [
    [shared, `task.cron({ everyMs: 60_000, input: n })`],
    [shared, `task.cron({ everyMs: 60_000, key: String(n) })`],
    [shared, `task.cron({ everyMs: n * 60_000 })`],
    ['', `queue.task('t', () => {}).cron({ everyMs: 60_000, input: n })`],
    [shared, null],
  ]) {
    const { queue, edit, load } = project();
    queue.test();
    edit(
      'loop',
      `${before} for (const n of [1, 2]) { await 0; ${call ?? 'task.cron({ everyMs: 60_000 })'}; }`,
    );
    if (call === null) await load('loop');
    else assert.match((await failureOf(load('loop'))).message, 'already has the cron t; set the option name');
  }
});

test.run();

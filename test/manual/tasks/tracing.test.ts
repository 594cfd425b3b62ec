// Runs the hooks of docs/guides/tasks.md with the real OpenTelemetry SDKs.
import { cpSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, serve } from '../../support/sidecar.ts';
import { guideBlocks, hasTools, Project, PYTHON, TYPESCRIPT } from './project.ts';

const test = suite('manual/tasks/tracing');
test.after.each(endAll);

const PROGRAMS = {
  TypeScript: `${TYPESCRIPT.run} main.mjs`,
  Python: `${PYTHON.run} main.py`,
  asyncio: `${PYTHON.run} main_async.py`,
};
// Each program is the app once and the worker once.
const PAIRS = [
  ['TypeScript', 'Python'],
  ['Python', 'asyncio'],
  ['asyncio', 'TypeScript'],
];
const SUCCEEDED = { kind: 'CONSUMER', status: 'UNSET', events: [] };
const FAILED = { kind: 'CONSUMER', status: 'ERROR', events: ['exception'] };
const ATTEMPTS = {
  plain: [SUCCEEDED],
  delayed: [SUCCEEDED],
  retried: [FAILED, SUCCEEDED],
  snoozed: [SUCCEEDED, SUCCEEDED],
};

function newProject() {
  const project = new Project();
  project.copy([...guideBlocks('tasks', TYPESCRIPT, 'Tracing'), ...guideBlocks('tasks', PYTHON, 'Tracing')]);
  cpSync('test/manual/tasks/traced-app', project.folder, { recursive: true });
  return project;
}

async function collectSpans(app, worker) {
  const script = `
    ${PROGRAMS[worker]} worker > worker.out &
    ${PROGRAMS[app]} app
    kill -TERM $!
    wait $!
    cat worker.out`;
  const output = await newProject().run(script, { SIDELOG_TO: (await serve()).address });
  return output.match(/.+/g).map((line) => JSON.parse(line));
}

for (const [app, worker] of PAIRS) {
  test(`plain, delayed, retried and snoozed jobs continue a trace from ${app} in ${worker}`, async () => {
    if (!hasTools()) return;
    const spans = await collectSpans(app, worker);
    const named = (name) => spans.find((span) => span.name === name);
    const childrenOf = ({ trace, id }) => spans.filter((span) => span.trace === trace && span.parent === id);

    for (const [scenario, expected] of Object.entries(ATTEMPTS)) {
      const attempts = childrenOf(named(`request ${scenario}`));
      const actual = attempts.map(({ kind, status, events }) => ({ kind, status, events }));
      assert.equal(actual, expected, scenario);
      assert.equal(childrenOf(attempts.at(-1)), [named(`query ${scenario}`)]);
    }
    const request = named('request retried');
    const retry = childrenOf(request)[1];
    assert.equal(retry.attributes, { 'messaging.message.id': request.attributes.job, 'sidelog.attempt': 2 });
    const untraced = spans.find(({ id }) => id === named('query untraced').parent);
    assert.equal([untraced.name, untraced.parent], ['report', null]);
  });
}

test('the TypeScript hooks pass a strict type check', async () => {
  if (hasTools()) await newProject().run(TYPESCRIPT.typeCheck);
});

test.run();

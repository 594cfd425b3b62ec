// `sidelog work` and `sidelog group`, as a user runs them.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run } from '../../support/in-process.ts';
import { BUILT, exitOf, skipUnless, spawnSidelog, temporaryFolder, until } from '../../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../../support/terminal.ts';
import { numbered, withSidecar } from '../../client/groups/support.ts';

const test = suite('cli/groups/commands');
withSidecar(test);

const to = ({ address }, options = {}) => ({ ...options, env: { SIDELOG_TO: address, ...options.env } });

/** Starts a worker whose command is this script, and resolves when the script has printed a line. */
async function started(server, log, script, cwd) {
  const child = spawnSidelog(['work', log, 'g', '--', 'sh', '-c', script], to(server, { cwd }));
  const output = { stdout: '', stderr: '' };
  for (const name of Object.keys(output)) child[name].on('data', (chunk) => (output[name] += chunk));
  await until(() => output.stdout.includes('\n'));
  return { child, output };
}

function isRunning(pid) {
  try {
    process.kill(pid, 0);
    // In a container nobody may collect an orphan.
    return !existsSync('/proc') || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}

test('a record reaches the command as data, whatever it holds', async ({ server, jobs }) => {
  const cwd = temporaryFolder();
  const text = '$(touch made); `touch made`\n"';
  const headers = Object.entries({ 'trace-id': text, 'a=b': '\0', huge: 'x'.repeat(60_000) });
  const log = await jobs([
    { value: text, key: text, headers },
    { value: null, key: Buffer.from([255]) },
  ]);
  const script = `const own = Object.entries(process.env).filter(([name]) => name.startsWith('SIDELOG_JOB_'));
    const seen = Object.fromEntries(own.map(([name, value]) => [name.slice(12), value]));
    console.log(JSON.stringify({ ...seen, input: fs.readFileSync(0, 'utf8'), arg: process.argv[1] }));`;
  const args = ['work', log, 'g', '--until-empty', '--', process.execPath, '-e', script, '$HOME'];
  const { code, stdout } = await run(args, to(server, { cwd, env: { SIDELOG_JOB_KEY: 'inherited' } }));
  assert.is(code, 0);
  const seen = stdout.trim().split('\n').map(JSON.parse);
  assert.ok(Number(seen[0].FENCE) < Number(seen[1].FENCE) && Number(seen[0].APPEND_TIME) > 0);
  const common = { LOG: log, GROUP: 'g', ATTEMPT: '1', MAX_ATTEMPTS: '10', arg: '$HOME' };
  assert.equal(
    seen.map(({ FENCE: _fence, APPEND_TIME: _time, ...rest }) => rest),
    [
      { ...common, OFFSET: '0', KEY: text, HEADER_TRACE_ID: text, HEADER_A_B_BASE64: 'AA==', input: text },
      { ...common, OFFSET: '1', KEY_BASE64: '/w==', input: '' },
    ],
  );
  assert.not.ok(existsSync(join(cwd, 'made')));
});

async function deadLetters(client, log) {
  const { records } = await client.fetch(`${log}.g.dead`);
  const lines = records.map(({ value, headers }) => {
    const facts = Object.fromEntries(headers);
    return `${value} ${facts['dead-attempts']} ${facts['dead-error']}`;
  });
  return lines.sort();
}

test('failures and a chosen exit code end among the dead letters', async ({ client, server, jobs }) => {
  const big = { value: `ok\n${'x'.repeat(500_000)}` };
  const log = await jobs([big, 'fail', 'hopeless'], { maxAttempts: 2 });
  const script = `read job; case $job in
    fail) echo first >&2; echo why >&2; exit 3;; hopeless) exit 65;; esac`;
  const options = ['--parallel', '4', '--until-empty', '--timeout', '1m', '--dead-on-exit', '65'];
  const { code, stderr } = await run(['work', log, 'g', ...options, '--', 'sh', '-c', script], to(server));
  assert.is(code, 0);
  assert.match(stderr, 'sidelog: offset 1, attempt 1 of 2: the command exited with 3; it will be retried');
  assert.equal(await deadLetters(client, log), [
    'fail 2 the command exited with 3: first\nwhy',
    'hopeless 1 the command exited with 65',
  ]);
});

test('a command that times out has failed, also if it exits with 0', async ({ client, server, jobs }) => {
  const log = await jobs(['hang'], { maxAttempts: 2 });
  const script = "[ $SIDELOG_JOB_ATTEMPT = 1 ] && exit 1; trap 'exit 0' TERM; sleep 60";
  const args = ['work', log, 'g', '--until-empty', '--timeout', '1s', '--', 'sh', '-c', script];
  assert.is((await run(args, to(server))).code, 0);
  assert.equal(await deadLetters(client, log), ['hang 2 the command did not finish in 1s']);
});

test('a command that cannot be started uses up no attempt', async ({ client, server, jobs }) => {
  const cwd = temporaryFolder();
  const log = await jobs(numbered(3), { maxAttempts: 1 });
  writeFileSync(join(cwd, 'plain.sh'), 'true\n');
  writeFileSync(join(cwd, 'orphan.sh'), '#!/no/such/interpreter\n', { mode: 0o755 });
  const cases = [
    ['no-such-program', 2, /not on the PATH/],
    ['./plain.sh', 2, /chmod \+x/],
    [cwd, 2, /it is a directory/],
    ['echo hello', 2, /no shell is used/],
    ['./orphan.sh', 1, /the interpreter in its first line.*no attempt was used up/],
  ];
  for (const [program, code, pattern] of cases) {
    const result = await run(['work', log, 'g', '--parallel', '2', '--', program], to(server, { cwd }));
    assert.is(result.code, code, result.stderr);
    assert.match(result.stderr, pattern);
  }
  const claims = await client.claim(log, 'g', { limit: 3 });
  assert.is(claims.map(({ attempt }) => attempt).join(), '1,1,1');
});

for (const signal of ['SIGTERM', 'SIGHUP', 'SIGQUIT']) {
  test(`on ${signal} the running command finishes, and no other begins`, async ({ client, server, jobs }) => {
    const cwd = temporaryFolder();
    const log = await jobs(numbered(2));
    const { child, output } = await started(server, log, 'echo; until [ -e go ]; do sleep 0.02; done', cwd);
    child.kill(signal);
    await until(() => output.stderr.includes('waiting for 1 running command'));
    writeFileSync(join(cwd, 'go'), '');
    assert.is(await exitOf(child), 0);
    const { done, attempts } = await client.groups.describe(log, 'g');
    assert.equal([done, attempts], [1, 1]);
  });
}

test('a second signal ends the command with all that it has started', async ({ client, server, jobs }) => {
  const log = await jobs(['a']);
  const { child, output } = await started(server, log, "trap 'exit 0' TERM; sleep 60 & echo $!; wait");
  child.kill('SIGINT');
  await until(() => output.stderr.includes('waiting for 1 running command'));
  // Signals within half a second count as one.
  await sleep(600);
  child.kill('SIGINT');
  await until(() => !isRunning(Number(output.stdout)));
  assert.is(await exitOf(child), 130);
  const [again] = await client.claim(log, 'g', { maxWaitMs: 10_000 });
  assert.is(again.attempt, 2);
});

test("a platform's SIGTERM to worker and command costs no attempt", async ({ client, server, jobs }) => {
  for (const script of ['echo $$; exec sleep 60', "trap 'exit 143' TERM; echo $$; sleep 60 & wait"]) {
    const log = await jobs(['a'], { maxAttempts: 1 });
    const { child, output } = await started(server, log, script);
    process.kill(-Number(output.stdout), 'SIGTERM');
    child.kill('SIGTERM');
    assert.is(await exitOf(child), 0);
    assert.is((await client.claim(log, 'g'))[0].attempt, 1);
  }
});

test('a SIGTERM to the command alone is a failure, and ends its children', async ({
  client,
  server,
  jobs,
}) => {
  const log = await jobs(['a'], { maxAttempts: 1 });
  const script = 'sleep 60 > /dev/null 2>&1 & echo $!; kill $$';
  const { stdout } = await run(['work', log, 'g', '--until-empty', '--', 'sh', '-c', script], to(server));
  assert.not.ok(isRunning(Number(stdout)));
  assert.equal(await deadLetters(client, log), ['a 1 the command was ended by SIGTERM']);
});

test('a command whose lease is lost is ended', async ({ client, server, jobs }) => {
  const log = await jobs(['a'], { leaseMs: 1_000 });
  const { child, output } = await started(server, log, 'echo $$; exec sleep 60');
  child.kill('SIGSTOP');
  const [{ token }] = await client.claim(log, 'g', { maxWaitMs: 10_000, leaseMs: 60_000 });
  child.kill('SIGCONT');
  await until(() => !isRunning(Number(output.stdout)) && /offset 0, attempt 1 .*lease/.test(output.stderr));
  assert.is(await client.settle(log, 'g', { token }), 'ok');
  child.kill('SIGTERM');
  assert.is(await exitOf(child), 0);
});

test('group commands refuse slips in one line', async ({ client, server, jobs }) => {
  const log = await jobs(['a']);
  await client.groups.create(log, 'mail');
  await client.positions.put(log, 'billing', 0);
  const cases = [
    [['group', 'describe', log, 'billing'], 1, /Kafka consumer group; see: sidelog log describe/],
    [['group', 'describe', log, 'shipping'], 1, /create it with: sidelog group create/],
    [['group', 'create', log, 'h', '--lease', '30'], 2, /--lease: "30" is not accepted/],
    [['group', 'create', log, 'h', '--lease', '1ms'], 2, /100ms to 12h/],
    [['group', 'create', log, 'a/b'], 2, /GROUP: "a\/b" is not a name/],
    [['group', 'create', log, 'mail', '--by-key'], 1, /GROUP_EXISTS/],
    [['group', 'delete', log, 'mail'], 1, /1 record left to do.*add --yes/],
    [['work', log, 'mial', '--', 'true'], 1, /did you mean mail\?/],
  ];
  const checks = cases.map(async ([args, code, pattern]) => {
    const result = await run(args, to(server));
    assert.is(result.code, code, result.stderr);
    assert.match(result.stderr, pattern);
    assert.is(result.stderr.trim().split('\n').length, 1);
  });
  await Promise.all(checks);
  assert.is((await client.groups.list(log)).length, 2);
});

test('a terminal gets tables, in which an error stays text', async ({ client, server, jobs }) => {
  if (!skipUnless(hasTerminal, 'it needs script')) return;
  const log = await jobs(['a']);
  const [{ token }] = await client.claim(log, 'g');
  await client.settle(log, 'g', { token, action: 'again', delayMs: 3_600_000, error: 'no\x1b[2Jway' });
  const shown = await onTerminal(['group', 'show', log, 'g', '--to', server.address]);
  assert.match(shown.screen, /backlog +1 record, the oldest/);
  assert.match(shown.screen, /0 +retrying +1 +59m \d+s +0 +no\\u001b\[2Jway/);
  const listed = await onTerminal(['group', 'list', '--to', server.address]);
  assert.match(listed.screen, new RegExp(`BACKLOG[^]*${log} +g +1 +0 +1 `));
});

test('after a timeout the children of a command have time to clean up', async ({ server, jobs }) => {
  const log = await jobs(['a'], { maxAttempts: 1 });
  const script = "(trap 'sleep 0.3; echo cleaned; exit' TERM; sleep 60 & wait) & wait";
  const args = ['work', log, 'g', '--until-empty', '--timeout', '1s', '--', 'sh', '-c', script];
  assert.is((await run(args, to(server))).stdout, 'cleaned\n');
});

test('commands wait while nobody reads stderr', async ({ client, server, jobs }) => {
  // One that writes much, and many that each write less than a pipe holds.
  const checks = [
    [1, 8_000_000],
    [100, 30_000],
  ].map(async ([count, size]) => {
    const log = await jobs(numbered(count));
    const script = `head -c ${size} /dev/zero >&2`;
    const child = spawnSidelog(['work', log, 'g', '--until-empty', '--', 'sh', '-c', script], to(server));
    await until(async () => (await client.groups.describe(log, 'g')).attempts > 0);
    await sleep(1_500);
    assert.ok((await client.groups.describe(log, 'g')).done < count / 2);
    let read = 0;
    child.stderr.on('data', (chunk) => (read += chunk.length));
    assert.is(await exitOf(child), 0);
    await until(() => read === count * size);
  });
  await Promise.all(checks);
});

test('a closed stdout stops the worker, and uses up no attempt', async ({ client, server, jobs }) => {
  const program = ['sh', '-c', '"$@" | head -1', 'sh', process.execPath, BUILT];
  const commands = [['yes'], ['sh', '-c', 'yes; exit $?'], ['sh', '-c', "trap '' PIPE; yes"]];
  for (const command of commands) {
    const log = await jobs(numbered(3), { maxAttempts: 1 });
    const args = ['work', log, 'g', '--until-empty', '--', ...command];
    const { stderr } = await run(args, to(server, { program }));
    assert.match(stderr, /stdout is closed.*no attempt was used up/);
    assert.is((await client.claim(log, 'g', { limit: 3 })).length, 3);
  }
});

test("a broken pipe of the command's own is a failure like any other", async ({ client, server, jobs }) => {
  const log = await jobs(['a'], { maxAttempts: 1 });
  const args = ['work', log, 'g', '--until-empty', '--', 'sh', '-c', 'kill -PIPE $$'];
  assert.is((await run(args, to(server))).code, 0);
  assert.is((await client.groups.describe(log, 'g')).dead, 1);
});

test('retry-dead says why nothing came back', async ({ client, server, jobs }) => {
  const log = await jobs(['a']);
  const retry = async () => (await run(['group', 'retry-dead', log, 'g'], to(server))).stderr;
  const giveUp = async () => {
    const [{ token }] = await client.claim(log, 'g');
    await client.settle(log, 'g', { token, action: 'dead' });
    await until(async () => (await client.groups.describe(log, 'g')).dead === 1);
  };
  assert.is(await retry(), '');
  await giveUp();
  await client.groups.delete(log, 'g');
  await client.groups.create(log, 'g', { from: 'earliest' });
  assert.match(await retry(), /deleted group cannot be retried/);
  await giveUp();
  await client.logs.delete(`${log}.g.dead`);
  assert.match(await retry(), /1 dead letter .*trimmed or deleted/);
});

test('a deleted log is not taken for a slip of its dead-letter log', async ({ client, server }) => {
  await client.logs.create('invoices');
  await client.groups.create('invoices', 'g');
  await client.logs.delete('invoices');
  const { stderr } = await run(['work', 'invoices', 'g', '--', 'true'], to(server));
  assert.match(stderr, 'LOG_NOT_FOUND');
  assert.not.match(stderr, 'did you mean');
});

test.run();

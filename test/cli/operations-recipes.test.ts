// The recipes of the manual, as they stand there, one after the other on three nodes. After each, every record is
// there and the log takes the next one.
import { spawn } from 'node:child_process';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import { blocksOf } from '../support/manual.ts';
import { BUILT, cleanEnvironment, exitOf, temporaryFolder } from '../support/sidecar.ts';

const test = suite('cli/operations recipes');
const TIMEOUT_MS = 220_000;

/**
 * Turns a block of the manual into a script for one machine. The block runs once for each host in its "# On" comment,
 * and a host's data directory has the host's name.
 */
function onHosts(block: string): string {
  const hosts = /^# On (.*)/.exec(block)?.[1].match(/\b[a-d]\b/g) ?? ['a'];
  const scripts = hosts.map((host) => {
    const commands = block.replaceAll('/var/lib/sidelog', host).replaceAll('$HOSTNAME:8400', `$${host}`);
    // A chain of && that fails does not end the shell by itself.
    return `host=${host}\n${commands}test $? = 0\n`;
  });
  return scripts.join('');
}

test('upgrade, replace, move, make room, back up, restore and recover lose nothing', async () => {
  const sections = [
    ['operating/upgrading'],
    ['operating/cluster', 'Replace a node'],
    ['operating/cluster', 'Add or remove a node'],
    ['reference/cluster', 'Move a data directory'],
    ['emergencies/full-disk', 'Commands'],
    ['operating/backup'],
    ['emergencies/restore-a-backup', 'Commands'],
    ['emergencies/lost-majority', 'Commands'],
  ];
  const [upgrade, replace, rename, move, room, backUp, restore, recover] = sections.map(([page, heading]) =>
    blocksOf(`docs/${page}.md`, 'sh', heading).map(onHosts).join(''),
  );
  const { nodes, secret } = await TestCluster.prepare(4);
  const lose = 'kill -9 $(cat b.pid c.pid); wait $(cat b.pid c.pid) || true; rm -r b c\n';
  const healthy = 'sidelog cluster status --wait\n';
  const steps = ['', upgrade, replace, move, room, backUp + restore + healthy, lose + recover + healthy, rename];
  const script = `
    sidelog() { "$NODE" "$BUILT" "$@"; }
    launch() {
      : > $1.out
      "$NODE" "$BUILT" serve --node-name $1 --data-dir $1 --listen $(printenv $1) --cluster-secret-file ${secret} --join $SIDELOG_TO --bootstrap-expect 3 > $1.out &
      echo $! > $1.pid
    }
    ready() { until [ -s $1.out ]; do kill -0 $(cat $1.pid); sleep 0.05; done; }
    start() { launch $1; ready $1; sidelog status --wait 2m --to $(printenv $1) > /dev/null; }
    stop() { kill $(cat $1.pid); wait $(cat $1.pid) || true; }
    systemctl() {
      case $1 in
        start) launch $host ;;
        stop | disable) stop $host ;;
        restart) stop $host; launch $host ;;
        *) false ;;
      esac
    }
    runuser() { shift 3; "$@"; }
    chown() { test -d $3; }
    install() { shift 7; mkdir "$1"; }
    holds() {
      seq $1 | sidelog produce default --resume test --timeout 2m | grep '"records":1,'
      until [ "$(sidelog consume default --to $a)" = "$(seq $1)" ]; do sleep 0.2; done
    }
    launch a; launch b; start c; sidelog cluster status --wait
    ${steps.map((step, i) => `${step}holds ${i + 1}`).join('\n')}
    test -L b.before`;
  const addresses = Object.fromEntries(nodes.map(({ address }, i) => ['abcd'[i], address]));
  const SIDELOG_TO = Object.values(addresses).slice(0, 3).join();
  const env = cleanEnvironment({ ...addresses, BUILT, NODE: process.execPath, SIDELOG_TO });
  const shell = spawn('sh', ['-ec', script], { cwd: temporaryFolder(), env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [shell.stdout, shell.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  const timer = setTimeout(() => shell.kill('SIGKILL'), TIMEOUT_MS);
  const code = await exitOf(shell);
  clearTimeout(timer);
  // The nodes are in the shell's process group, which is empty if it failed between two of them.
  await exitOf(spawn('sh', ['-c', `kill -9 -${shell.pid}`], { stdio: 'ignore' }));
  assert.is(code, 0, output.slice(-6000));
});

test.run();

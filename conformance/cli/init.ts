// `init`: writes a target.json to fill in, and a target.sh with the hooks that it names.
import { chmodSync, existsSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import schema from '../target.schema.json';
import { UsageError, parseArgs, write } from './args.ts';
import { CLUSTER_SCRIPT, CLUSTER_TARGET } from './init-cluster.ts';
import { READY_FUNCTION } from './init-ready.ts';

const TEMPLATE = {
  schema: 'sidelog-target/1',
  name: 'my server 0.1',
  endpoints: [{ node: 1, host: '127.0.0.1', port: 8400 }],
  plaintext: true,
  tls: null,
  auth: null,
  features: {},
  limits: {},
  timing: { restart_ms: 10_000 },
  hooks: {
    start: ['./target.sh', 'start'],
    stop: ['./target.sh', 'stop'],
    kill: ['./target.sh', 'kill'],
    wipe: ['./target.sh', 'wipe'],
    powerloss: null,
  },
};

const SCRIPT = `#!/bin/sh
# The hooks of target.json: start, stop, kill and wipe the server under test.
# Put your server's command into serve(); it must stay in the foreground.
cd "$(dirname "$0")" || exit 1
PORT=8400
DATA=./target-data

serve() {
  exec my-server --port "$PORT" --data "$DATA"
}

${READY_FUNCTION}

fail() {
  echo "target.sh: $*" >&2
  exit 1
}

is_running() {
  [ -f target.pid ] && kill -0 "$(cat target.pid)" 2>/dev/null
}

# end SIGNAL waits for up to 20 s until the server has exited. It succeeds if no server runs.
end() {
  is_running && kill "-$1" "$(cat target.pid)"
  n=0
  while is_running; do
    [ $n -lt 400 ] || fail "the server did not exit after SIG$1"
    sleep 0.05
    n=$((n + 1))
  done
  rm -f target.pid
}

case "$1" in
  start)
    if ! is_running; then
      (serve) >>target.log 2>&1 &
      echo $! >target.pid
    fi
    if ! ready 127.0.0.1 "$PORT" "$(cat target.pid)"; then
      is_running || fail "the server has exited; see target.log"
      fail "the server is not ready on port $PORT; see target.log"
    fi
    echo "{\\"pid\\": $(cat target.pid), \\"port\\": $PORT}" ;;
  stop) end TERM ;;
  kill) end KILL ;;
  wipe) rm -rf "$DATA" ;;
  *) echo "usage: target.sh start|stop|kill|wipe" >&2; exit 2 ;;
esac
`;

export async function initCommand(argv: readonly string[]): Promise<number> {
  const args = parseArgs(argv, [], ['force', 'schema', 'cluster'], 1);
  if (args.flag('schema')) {
    process.stdout.write(`${JSON.stringify(schema, null, 2)}\n`);
    return 0;
  }
  const file = args.words[0] ?? 'target.json';
  const script = join(dirname(file), 'target.sh');
  for (const path of [file, script]) if (existsSync(path) && !args.flag('force')) throw new UsageError(`${path} is there already; --force overwrites it`);
  const isCluster = args.flag('cluster');
  write(() => writeFileSync(file, `${JSON.stringify({ ...TEMPLATE, ...(isCluster ? CLUSTER_TARGET : {}) }, null, 2)}\n`));
  write(() => writeFileSync(script, isCluster ? CLUSTER_SCRIPT : SCRIPT));
  chmodSync(script, 0o755);
  const command = script.includes('/') ? script : `./${script}`;
  // The cluster's script runs the suite in the script's directory.
  const steps = isCluster
    ? `${command} run node ${process.argv[1]} run --target ${basename(file)} --profile cluster --report html=report.html`
    : `${command} start\n  node ${process.argv[1]} run --target ${file} --report html=report.html`;
  process.stdout.write(`${file}: where the server is and what it has; what is not said there is found out
${script}: starts and stops it; put your server's command into serve()
Then:
  ${steps}
`);
  return 0;
}

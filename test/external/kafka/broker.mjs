// Starts and stops a real Apache Kafka broker: one KRaft node that listens on loopback.
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterPatience } from '../../support/patience.mjs';
import { CLASS_PATH, QUICK_JVM } from './programs.mjs';

const STARTUP_TIMEOUT_MS = 180_000;
const OUTPUT_SIZE_MAX = 20_000;
// The logger prints warnings, and the messages of the class that reports the end of the startup.
const LOGGING = [
  '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
  '-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info',
];

export const newClusterId = () => randomBytes(16).toString('base64url');

/** Returns `count` different loopback ports that are free now. */
export async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}

function defaultProperties(folder, port, controllerPort) {
  return {
    'process.roles': 'broker,controller',
    'node.id': 1,
    'controller.quorum.voters': `1@127.0.0.1:${controllerPort}`,
    'controller.listener.names': 'CONTROLLER',
    listeners: `PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort}`,
    'log.dirs': join(folder, 'data'),
    'offsets.topic.replication.factor': 1,
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.replication.factor': 1,
    'transaction.state.log.min.isr': 1,
    'transaction.state.log.num.partitions': 1,
    'group.initial.rebalance.delay.ms': 0,
  };
}

/** Resolves when the broker reports that it has started, and rejects if it exits first. */
function started(child, output) {
  return new Promise((resolve, reject) => {
    const cancelTimeout = afterPatience(STARTUP_TIMEOUT_MS, () => child.kill('SIGKILL'));
    const fail = (reason) => {
      cancelTimeout();
      reject(new Error(`the Kafka broker did not start (${reason}):\n${output()}`));
    };
    child.once('error', fail).once('close', (code, signal) => fail(signal ?? `status ${code}`));
    child.stderr.on('data', () => {
      if (!output().includes('Kafka Server started')) return;
      cancelTimeout();
      resolve();
    });
  });
}

/**
 * Formats a data directory inside `folder` if it has none, starts a broker, and waits until it accepts requests.
 *
 * `properties` override the defaults of a single node. `ports` are the client port and the controller port.
 * `jvmOptions` favor a quick startup, so a benchmark must pass its own. The caller removes `folder`.
 * Returns `{ address, port, pid, output, stop, shutDown }`, where `output()` gives the end of the broker's log.
 * `stop` kills the broker, and `shutDown` ends it cleanly.
 */
export async function startBroker({
  folder,
  properties = {},
  ports,
  jvmOptions = QUICK_JVM,
  clusterId = newClusterId(),
}) {
  const [port, controllerPort] = ports ?? (await freePorts(2));
  const file = join(folder, 'server.properties');
  const settings = Object.entries({ ...defaultProperties(folder, port, controllerPort), ...properties });
  mkdirSync(folder, { recursive: true });
  writeFileSync(file, settings.map(([name, value]) => `${name}=${value}\n`).join(''));

  const java = [...LOGGING, '-cp', CLASS_PATH];
  const format = ['format', `--cluster-id=${clusterId}`, '--config', file];
  if (!existsSync(join(folder, 'data')))
    await promisify(execFile)('java', [...QUICK_JVM, ...java, 'kafka.tools.StorageTool', ...format]);

  const child = spawn('java', [...jvmOptions, ...java, 'kafka.Kafka', file], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const closed = new Promise((resolve) => child.once('close', resolve));
  const kill = () => child.kill('SIGKILL');
  // The broker must end before another handler removes its folder.
  process.prependOnceListener('exit', kill);
  let log = '';
  child.stderr.on('data', (chunk) => {
    log = log.slice(-OUTPUT_SIZE_MAX) + chunk;
  });
  const output = () => log;
  await started(child, output);

  const stop = async () => {
    process.off('exit', kill);
    kill();
    await closed;
  };
  const shutDown = async () => {
    child.kill('SIGTERM');
    await closed;
    await stop();
  };
  return { address: `127.0.0.1:${port}`, port, pid: child.pid, output, stop, shutDown };
}

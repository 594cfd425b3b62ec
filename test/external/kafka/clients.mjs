// The tested clients: how each driver starts, and which features the client and its driver have.
import { execFile } from 'node:child_process';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { home } from '../../support/script-processes.mjs';
import { Driver } from './drivers/driver.mjs';
import { KcatDriver } from './drivers/kcat.mjs';
import { RawDriver } from './drivers/raw.mjs';
import { CLASS_PATH, PYTHON, QUICK_JVM, QUIX_PYTHON } from './programs.mjs';

const run = promisify(execFile);
const driverPath = (path) => fileURLToPath(new URL(`drivers/${path}`, import.meta.url));
const GO_DRIVER = join(home, 'go-driver');

const buildGo = () => run('go', ['build', '-buildvcs=false', '-o', GO_DRIVER], { cwd: driverPath('go') });
const buildJava = () =>
  run('javac', ['-proc:none', '-cp', CLASS_PATH, '-d', home, driverPath('java/Driver.java')]);
const javaArguments = [
  ...QUICK_JVM,
  '-Dorg.slf4j.simpleLogger.defaultLogLevel=error',
  '-cp',
  CLASS_PATH + delimiter + home,
];
const startJava = () => new Driver('java', [...javaArguments, 'Driver']);

/**
 * The features that scenarios can require:
 *
 * - `basic`: it produces, reads, consumes in a group and authenticates.
 * - `codecs`: it has snappy, lz4 and zstd, besides gzip.
 * - `fields`: it produces keys, headers and timestamps.
 * - `null-headers`: it produces a header with a null value.
 * - `offsets`: it looks up offsets by time.
 * - `admin`: it manages topics and groups.
 * - `cooperative`: it has a cooperative assignor.
 * - `commit`: the driver commits each record itself.
 * - `missing-topics`: it subscribes to a topic that does not exist, without creating it.
 * - `kip-848`: it has `group.protocol=consumer`.
 * - `resume`: the driver can pause a producer after its first record.
 * - `rewind`: it resets a group by committing -2.
 * - `state`: it keeps state in a compacted topic.
 */
export const CLIENTS = {
  raw: { isInGate: true, start: () => new RawDriver(), features: 'raw' },
  kcat: { isInGate: true, start: () => new KcatDriver(), features: 'basic codecs offsets cooperative' },
  kafkajs: {
    isInGate: true,
    start: () => new Driver(process.execPath, [driverPath('kafkajs.mjs')]),
    features: 'basic fields offsets admin commit resume rewind',
  },
  'confluent-kafka': {
    isInGate: true,
    start: () => new Driver(PYTHON, [driverPath('python/with_confluent.py')]),
    features:
      'basic codecs fields null-headers offsets admin cooperative commit missing-topics kip-848 resume',
  },
  aiokafka: {
    start: () => new Driver(PYTHON, [driverPath('python/with_aiokafka.py')]),
    features: 'basic codecs fields null-headers offsets commit resume',
  },
  'franz-go': {
    build: buildGo,
    start: () => new Driver(GO_DRIVER, ['franz-go']),
    features: 'basic codecs fields null-headers cooperative commit missing-topics',
  },
  sarama: {
    build: buildGo,
    start: () => new Driver(GO_DRIVER, ['sarama']),
    features: 'basic codecs fields null-headers offsets admin commit',
  },
  java: {
    build: buildJava,
    start: startJava,
    // Several scenarios start a JVM of their own.
    concurrency: 4,
    features: 'basic codecs fields null-headers offsets admin cooperative commit missing-topics kip-848',
  },
  quix: { start: () => new Driver(QUIX_PYTHON, [driverPath('python/with_quix.py')]), features: 'state' },
  tools: { build: buildJava, start: startJava, features: 'tools' },
};

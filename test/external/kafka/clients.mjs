// The tested clients: how each driver starts, and which features the client and its driver have.
import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { home } from '../../support/script-processes.mjs';
import { Driver } from './drivers/driver.mjs';
import { KcatDriver } from './drivers/kcat.mjs';
import { RawDriver } from './drivers/raw.mjs';
import { APP_JARS, CLASS_PATH, JARS, JAVA3_JARS, PYTHON, QUICK_JVM, QUIX_PYTHON } from './programs.mjs';

const run = promisify(execFile);
const driverPath = (path) => fileURLToPath(new URL(`drivers/${path}`, import.meta.url));
const GO_DRIVER = join(home, 'go-driver');
const STREAMS_JARS = [CLASS_PATH, join(APP_JARS, '*')];

const buildGo = () => run('go', ['build', '-buildvcs=false', '-o', GO_DRIVER], { cwd: driverPath('go') });
const buildJava = () => compileJava([CLASS_PATH], 'Driver');

function compileJava(jars, mainClass) {
  const paths = ['-cp', jars.join(delimiter), '-sourcepath', driverPath('java'), '-d', home];
  return run('javac', ['-proc:none', ...paths, driverPath(`java/${mainClass}.java`)]);
}

function startJava(jars = [CLASS_PATH], mainClass = 'Driver') {
  const logLevel = '-Dorg.slf4j.simpleLogger.defaultLogLevel=error';
  return new Driver('java', [...QUICK_JVM, logLevel, '-cp', [...jars, home].join(delimiter), mainClass]);
}

/** The class path omits the newer client, so that a missing download cannot go unnoticed. */
function startJava3() {
  const libraries = readdirSync(JARS).filter((name) => /^(jackson|slf4j)-/.test(name));
  return startJava([join(JAVA3_JARS, '*'), ...libraries.map((name) => join(JARS, name))]);
}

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
 * - `own-topics`: its assignor considers only the topics of the group's leader.
 * - `state`: it keeps state in a compacted topic.
 * - `windows`: it emits the final results of windows.
 */
export const CLIENTS = {
  raw: { isInGate: true, start: () => new RawDriver(), features: 'raw' },
  kcat: { isInGate: true, start: () => new KcatDriver(), features: 'basic codecs offsets cooperative' },
  kafkajs: {
    isInGate: true,
    start: () => new Driver(process.execPath, [driverPath('kafkajs.mjs')]),
    features: 'basic fields offsets admin commit resume rewind own-topics',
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
  // Only the checks in cluster/ use this client.
  'java-3.9': { build: buildJava, start: startJava3, features: '' },
  quix: { start: () => new Driver(QUIX_PYTHON, [driverPath('python/with_quix.py')]), features: 'state' },
  streams: {
    build: () => compileJava(STREAMS_JARS, 'WindowDriver'),
    start: () => startJava(STREAMS_JARS, 'WindowDriver'),
    features: 'windows',
  },
  tools: { build: buildJava, start: startJava, features: 'tools' },
};

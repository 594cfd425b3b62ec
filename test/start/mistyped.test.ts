// Mistakes in the settings that would put records in the wrong place, or leave them unprotected.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { loadSettings, SettingError, settingsOf } from '../../src/start/config.ts';
import { run } from '../support/in-process.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const test = suite('start/mistyped');
test.after(endAll);

function refusalOf(environment, flags = {}) {
  try {
    loadSettings(flags, environment);
    return null;
  } catch (error) {
    assert.instance(error, SettingError);
    return error.message;
  }
}

function fileWith(text) {
  const path = join(temporaryFolder(), 'sidelog.yaml');
  writeFileSync(path, text);
  return path;
}

test('a variable that resembles a setting is refused, with the correct name', () => {
  const mistakes = {
    SIDELOG_DATA_DIR:
      'SIDELOG_DATADIR SIDELOG_DATA SIDELOG_DATA_PATH SIDELOG_DATA_DIRECTORY sidelog_data_dir',
    SIDELOG_BUCKET: 'SIDELOG_BUCKET_URL SIDELOG_BUKCET SIDLOG_BUCKET SIDE_LOG_BUCKET',
    SIDELOG_TOKENS: 'SIDELOG_TOKENS_FILE SIDELOG_TOKEN_FILE',
    SIDELOG_POLICY: 'SIDELOG_POLICY_FILE',
    SIDELOG_CONFIG: 'SIDELOG_CONFIG_FILE',
    SIDELOG_CLUSTER_SECRET_FILE: 'SIDELOG_CLUSTER_SECRET',
    SIDELOG_FORWARD: 'SIDELOG_FORWARDS',
    SIDELOG_DRAIN: 'SIDELOG_DRAIN_SECONDS',
  };
  for (const [meant, names] of Object.entries(mistakes)) {
    for (const name of names.split(' ')) {
      assert.match(refusalOf({ [name]: 'x' }) ?? '', `${name} is not a setting; did you mean ${meant}?`);
    }
  }
});

test('a mistyped variable is refused although the image sets the right one', () => {
  assert.match(refusalOf({ SIDELOG_DATA_DIR: '/data', SIDELOG_DATADIR: '/volume' }), 'did you mean');
});

test('the variables of Kubernetes, of clients and of apps are accepted', () => {
  const names = `SIDELOG_PORT SIDELOG_SERVICE_HOST SIDELOG_KAFKA_PORT SIDELOG_BUCKET_PORT_8400_TCP SIDELOG_TO
    SIDELOG_TOKEN SIDELOG_TLS SIDELOG_TLS_CA SIDELOG_JOB_KEY SIDELOG_BUCKET_PROXY
    SIDELOG_URL SIDELOG_HOST SIDELOG_NODE SIDELOG_LOG SIDELOG_ADDRESS SIDELOG_KAFKA_TOPIC SIDELOG_VERSION
    SIDELOG_QUEUE SIDEKIQ_ZONE DATA_DIR`;
  for (const name of names.split(/\s+/)) assert.is(refusalOf({ [name]: 'x' }), null, name);
  assert.is(refusalOf({ SIDELOG_TOKENS: 'tokens.csv', SIDELOG_TOKEN_FILE: 'app.token' }), null);
});

test('a flag makes a mistyped or empty variable harmless', () => {
  assert.is(refusalOf({ SIDELOG_BUCKET_URL: 's3://a/b' }, { bucket: 's3://a/b' }), null);
  assert.is(refusalOf({ SIDELOG_DATA_DIR: '' }, { 'data-dir': 'data' }), null);
});

test('an empty variable is refused where the default would lose or expose records', () => {
  for (const name of ['DATA_DIR', 'CONFIG', 'FORWARD', 'TOKENS', 'POLICY', 'CRL', 'AUDIT_LOG']) {
    assert.is(
      refusalOf({ [`SIDELOG_${name}`]: '' }),
      `SIDELOG_${name} must not be empty; give it a value, or unset it`,
    );
  }
  for (const name of ['SIDELOG_BUCKET', 'SIDELOG_BUCKET_POOL']) {
    assert.match(refusalOf({ [name]: '' }), 'or set it to none');
  }
  assert.is(refusalOf({ SIDELOG_IDLE: '', SIDELOG_JOIN: '', SIDELOG_TLS_DIR: '', SIDELOG_TOKEN: '' }), null);
});

test('the file fills an empty variable, and "none" overrides its bucket', () => {
  const config = fileWith('bucket: s3://a/b');
  assert.is(loadSettings({ config }, { SIDELOG_BUCKET: '' }).bucket, 's3://a/b');
  const { bucket, bucketPool } = loadSettings(
    { config },
    { SIDELOG_BUCKET: 'none', SIDELOG_BUCKET_POOL: 'none' },
  );
  assert.equal([bucket, bucketPool], [null, null]);
});

test('a plain number is refused if it could be seconds or megabytes, except from a program', () => {
  assert.is(refusalOf({ SIDELOG_DRAIN: '30' }), 'SIDELOG_DRAIN: 30 must have a unit, as in 30s or 30ms');
  assert.match(refusalOf({}, { reserve: '500' }), 'as in 500MiB or 500B');
  for (const key of ['shutdownGrace', 'exitWhenIdleAfter', 'bucketInterval']) {
    assert.match(refusalOf({}, { config: fileWith(`{"${key}": 300}`) }), '300 must have a unit');
  }
  const { drain, reserve } = settingsOf({ drain: 500, reserve: 4096 });
  assert.equal([drain, reserve], [500, 4096]);
});

test('a variable in a path of the file is refused, unless a directory has that name', () => {
  const dataDir = join(temporaryFolder(), '$'.concat('{DATA}'));
  const config = fileWith(`dataDir: ${dataDir}`);
  assert.match(refusalOf({}, { config }), 'variables are not expanded');
  mkdirSync(dataDir);
  assert.is(loadSettings({ config }, {}).dataDir, dataDir);
});

test('the server exits with 2 before it creates a directory', async () => {
  const dataDir = join(temporaryFolder(), 'data');
  const env = { SIDELOG_DATA_DIR: dataDir, SIDELOG_LISTEN: '127.0.0.1:0', SIDELOG_BUCKET: '' };
  const { code, stderr } = await run(['serve', '--exit-when-idle-after', '100ms'], { env });
  assert.equal([code, existsSync(dataDir)], [2, false]);
  assert.match(stderr, 'SIDELOG_BUCKET must not be empty');
});

test.run();

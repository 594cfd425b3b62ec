// The ways in which people install the package: from the file of `npm pack` and from a git URL, into an app,
// globally and by npx. A git URL is built at the install, so npm fetches the build tools.
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { cleanEnvironment, skipUnless, temporaryFolder } from '../support/sidecar.ts';

const test = suite('deploy/install');

const env = cleanEnvironment({
  NODE_EXTRA_CA_CERTS: process.env.NPM_EXTRA_CA_CERTS,
  npm_config_audit: 'false',
  npm_config_fund: 'false',
  npm_config_prefer_offline: 'true',
  npm_config_update_notifier: 'false',
});

function execute(cwd, program, ...args) {
  const { status, stdout, stderr } = spawnSync(program, args, { cwd, env, encoding: 'utf8' });
  assert.is(status, 0, `${program} ${args.join(' ')}: ${stderr}`);
  return stdout.trim();
}

/** The working tree as a repository of its own, so that changes are tested before they are committed. */
function repositoryUrl() {
  const folder = temporaryFolder();
  const files = execute('.', 'git', 'ls-files', '--cached', '--others', '--exclude-standard').split('\n');
  for (const file of files.filter(existsSync)) cpSync(file, join(folder, file));
  execute(folder, 'git', 'init');
  execute(folder, 'git', 'add', '.');
  const settings = ['user.name=test', 'user.email=test@localhost', 'commit.gpgsign=false'];
  execute(folder, 'git', ...settings.flatMap((setting) => ['-c', setting]), 'commit', '-m', 'test');
  return `git+${pathToFileURL(folder)}`;
}

function packedFile() {
  const folder = temporaryFolder();
  execute('.', 'npm', 'pack', '--ignore-scripts', '--pack-destination', folder);
  return join(folder, readdirSync(folder)[0]);
}

function installsEverywhere(source) {
  const version = JSON.parse(execute('.', 'npm', 'pkg', 'get', 'version'));

  const app = temporaryFolder();
  writeFileSync(join(app, 'package.json'), '{}');
  execute(app, 'npm', 'install', source);
  assert.is(execute(app, 'node_modules/.bin/sidelog', '--version'), version);
  assert.is(execute(app, 'node_modules/.bin/sidelog-conformance', '--version'), version);
  const program = 'import { connect } from "sidelog"; console.log(typeof connect)';
  assert.is(execute(app, process.execPath, '--input-type=module', '--eval', program), 'function');
  assert.ok(existsSync(join(app, 'node_modules/sidelog/dist/types/index.d.mts')));

  const prefix = temporaryFolder();
  execute(temporaryFolder(), 'npm', 'install', '--global', '--prefix', prefix, source);
  assert.is(execute(prefix, 'bin/sidelog', '--version'), version);

  assert.is(execute(temporaryFolder(), 'npx', '--yes', '--package', source, 'sidelog', '--version'), version);
}

test('the file of npm pack installs into an app, globally and by npx', () => {
  if (skipUnless(existsSync('dist/client.mjs'), 'the package is not built')) installsEverywhere(packedFile());
});

test('a git URL installs into an app, globally and by npx', () => {
  if (skipUnless(existsSync('.git'), 'this is no git checkout')) installsEverywhere(repositoryUrl());
});

test.run();

// Shell completion: what is offered after which words, and the scripts in the shells themselves.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../support/in-process.ts';
import { shell } from '../support/shell.ts';
import {
  BUILT,
  endAll,
  freePort,
  hasProgram,
  type Server,
  skipUnless,
  temporaryFolder,
} from '../support/sidecar.ts';

const test = suite('cli/completion');
let server: Server;

test.before(async () => {
  server = await serve();
});
test.after(endAll);

const wordsOf = ({ stdout }) => stdout.split('\n').filter((word) => word !== '');
const offered = async (...words) => wordsOf(await run(['completion', '--complete', '--', ...words]));

/** Runs a script with `sidelog` on the PATH. */
async function inShell(shell, script) {
  const folder = temporaryFolder();
  const launcher = `#!/bin/sh\nexec "${process.execPath}" "${BUILT}" "$@"\n`;
  writeFileSync(join(folder, 'sidelog'), launcher, { mode: 0o755 });
  const env = { PATH: `${folder}:${process.env.PATH}`, HOME: folder };
  return wordsOf(await run(['-c', script], { program: [shell], env, cwd: folder }));
}

test('commands, options and their choices are offered', async () => {
  assert.equal(await offered('prod'), ['produce']);
  assert.equal(await offered('log', 'de'), ['describe', 'delete']);
  assert.equal(await offered('consume', 'a', '--fo'), ['--follow', '--format']);
  assert.equal(await offered('serve', '--log-format', ''), ['auto', 'json', 'pretty']);
  assert.equal(await offered('consume', 'a', '--format', 'j'), ['json']);
  assert.equal(await offered('produce', 'a', '--input', 't'), ['text']);
});

test('logs are offered where one is expected, and a server that is away offers none', async () => {
  assert.equal(await offered('log', 'describe', '--to', server.address, ''), ['default']);
  assert.equal(await offered('produce', `--to=${server.address}`, 'default', ''), []);
  assert.equal(await offered('consume', '--to', `127.0.0.1:${await freePort()}`, ''), []);
});

test('bash completes the name of a log', async () => {
  if (!skipUnless(hasProgram('bash'), 'no bash')) return;
  const line = `sidelog consume --to ${server.address} `;
  const script = `eval "$(sidelog completion bash)"; COMP_LINE='${line}' COMP_POINT=${line.length}
    _sidelog sidelog; echo $COMPREPLY`;
  assert.equal(await inShell('bash', script), ['default']);
});

test('zsh completes the name of a log', async () => {
  if (!skipUnless(hasProgram('zsh'), 'no zsh')) return;
  // compadd works only inside the line editor.
  const script = `autoload compinit; compinit -u -D; source <(sidelog completion zsh)
    compadd() { print -l -- "\${(@P)2}" }
    words=(sidelog consume --to ${server.address} ''); CURRENT=5; $_comps[sidelog]`;
  assert.equal(await inShell('zsh', script), ['default']);
});

test('fish completes the name of a log', async () => {
  if (!skipUnless(hasProgram('fish'), 'no fish')) return;
  const script = `sidelog completion fish | source
    complete -C 'sidelog consume --to ${server.address} '; complete -C 'sidelog prod'`;
  assert.equal(await inShell('fish', script), ['default', 'produce']);
});

test('each shell completes where sidelog is an alias', async () => {
  const alias = `alias sidelog="${shell`${process.execPath} ${BUILT}`}"`;
  const scripts = {
    bash: `shopt -s expand_aliases; ${alias}
      eval "$(sidelog completion bash)"; COMP_LINE='sidelog prod' COMP_POINT=12
      _sidelog sidelog; echo $COMPREPLY`,
    // The line editor would replace an alias before it looks for a completion.
    zsh: `${alias}; autoload compinit; compinit -u -D; eval 'source <(sidelog completion zsh)'
      compadd() { print -l -- "\${(@P)2}" }
      words=(\${=aliases[sidelog]:-sidelog} prod); CURRENT=$#words; $_comps[$words[1]]`,
    fish: `${alias}; sidelog completion fish | source; complete -C 'sidelog prod'`,
  };
  for (const [shell, script] of Object.entries(scripts)) {
    if (!skipUnless(hasProgram(shell), `no ${shell}`)) continue;
    const folder = temporaryFolder();
    const result = await run(['-c', script], { program: [shell], env: { HOME: folder }, cwd: folder });
    assert.equal(wordsOf(result), ['produce'], shell);
  }
});

test.run();

// Builds the surroundings of a new user in a temporary folder: the sources without their history, under a path with a
// space, a PATH like that of a slim container image, and a user without privileges.
import { execFileSync } from 'node:child_process';
import { chmodSync, cpSync, existsSync, mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { temporaryFolderIn } from '../support/launcher.mjs';

const NOBODY = 65_534;
/** The common programs of Debian's slim images, which lack curl, git, Python, a compiler, openssl, ip and ps. */
const SLIM_PROGRAMS =
  `awk base64 basename bash cat chmod chown cmp cp cut date dd df diff dirname du echo env expr
  false find flock getconf grep gzip head hostname id ln ls mkdir mkfifo mktemp mount mv nice nohup od perl printf
  readlink realpath rm rmdir script sed seq setsid sh sha256sum sleep sort stat stty sync tail tar tee test timeout
  touch tr true truncate umount uname uniq unshare wc which xargs yes`.split(/\s+/);
/** What npm needs to reach its registry. */
const NETWORK_VARIABLE = /^(NODE_EXTRA_CA_CERTS|(https?|no)_proxy)$/i;
/** Every Node process reports an idle machine, so no time limit of a test grows with the load. */
const IDLE = `require('node:os').loadavg = () => [0, 0, 0];\nrequire('node:module').syncBuiltinESMExports();\n`;

const outputOf = (program, ...args) => execFileSync(program, args, { encoding: 'utf8', maxBuffer: 1 << 26 });

function findProgram(name) {
  const paths = process.env.PATH.split(delimiter).map((folder) => join(folder, name));
  const path = paths.find((candidate) => existsSync(candidate));
  if (path === undefined) throw new Error(`this check needs the program ${name}`);
  return realpathSync(path);
}

/** For each kind of image, the programs that it has besides Node, as pairs of a name and a path. */
export const IMAGES = {
  debian: () => SLIM_PROGRAMS.map((name) => [name, findProgram(name)]),
  // Alpine has only these programs, so it lacks bash and script too.
  busybox() {
    const busybox = findProgram('busybox');
    return outputOf(busybox, '--list')
      .trim()
      .split('\n')
      .map((name) => [name, busybox]);
  },
};

/** Copies Node and npm, because the user may be unable to read them where they are. */
function installPrograms(bin, node, image) {
  mkdirSync(bin, { recursive: true });
  for (const [name, path] of IMAGES[image]()) symlinkSync(path, join(bin, name));
  cpSync(realpathSync(node), join(bin, 'node'));
  const npm = join(bin, '../lib/node_modules/npm');
  cpSync(dirname(dirname(findProgram('npm'))), npm, { recursive: true, dereference: true });
  for (const name of ['npm', 'npx']) symlinkSync(join(npm, `bin/${name}-cli.js`), join(bin, name));
}

function copySources(checkout) {
  const paths = outputOf('git', 'ls-files', '--cached', '--others', '--exclude-standard', '-z').split('\0');
  for (const path of paths.filter(existsSync)) cpSync(path, join(checkout, path), { verbatimSymlinks: true });
}

/** Returns the options of `spawn` that run a command as that user, in the copy of the sources. */
export function prepareHost({ node, image }) {
  const root = temporaryFolderIn();
  const [bin, home, idle] = ['usr/bin', 'home', 'idle.cjs'].map((name) => join(root, name));
  const checkout = join(home, 'My Projects/sidelog');
  chmodSync(root, 0o755);
  installPrograms(bin, node, image);
  copySources(checkout);
  writeFileSync(idle, IDLE);
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => NETWORK_VARIABLE.test(name))),
    npm_config_registry: outputOf('npm', 'config', 'get', 'registry').trim(),
    PATH: bin,
    HOME: home,
    NODE_OPTIONS: `--require ${JSON.stringify(idle)}`,
  };
  if (process.getuid() !== 0) return { cwd: checkout, env };
  execFileSync('chown', ['-R', `${NOBODY}:${NOBODY}`, home]);
  return { cwd: checkout, env, uid: NOBODY, gid: NOBODY };
}

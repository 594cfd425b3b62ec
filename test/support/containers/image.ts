// Builds unmodified Dockerfiles with buildah, without a registry. `node:*` and `python:*` are replaced by one
// stand-in base image, and `sidelog` by our own image. Images stay in the CI cache under a hash of their
// inputs. `fetch_containers` in .ci/fetch/containers.sh fetches the tools.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, utimesSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CACHE } from '../../../.ci/cache.mjs';
import { canIsolate } from '../network.ts';
import { hasProgram, skipUnless } from '../sidecar.ts';

const CONTAINERS = join(CACHE, 'containers');
const IMAGES = join(CONTAINERS, 'images');
const NODE_26 = join(CACHE, 'node_modules/node/bin/node');
const BUILD_SCRIPT = resolve('test/support/containers/build-image.sh');
const BUILD_TIMEOUT_MS = 600_000;
export const COMPOSE_PROGRAM = join(CONTAINERS, 'compose/bin/docker-compose');

export interface Image {
  /** The directories of its layers, topmost first. */
  readonly layers: readonly string[];
  readonly config: {
    readonly User: string;
    readonly Env: readonly string[];
    readonly WorkingDir: string;
    readonly Entrypoint: readonly string[] | null;
    readonly Cmd: readonly string[] | null;
    readonly Volumes: Record<string, unknown> | null;
    readonly Healthcheck?: { readonly Test: readonly string[] };
  };
}

/** Whether this machine can build and run images. If not, the runner reports a skip with the reason. */
export function hasContainers(): boolean {
  const fetched = [join(CONTAINERS, 'debian'), join(CONTAINERS, 'python/fetched'), NODE_26, COMPOSE_PROGRAM];
  const hasTools = hasProgram('buildah') && fetched.every((path) => existsSync(path));
  return (
    skipUnless(process.getuid?.() === 0 && canIsolate(), 'containers need root and namespaces') &&
    skipUnless(hasTools, 'containers need buildah and a base image; .ci/long fetches them')
  );
}

/** Returns the image of deploy/docker/Dockerfile. */
export function sidelogImage(): Image {
  return readImage(buildSidelog());
}

/** Builds an image unless the cache has it. Throws with buildah's output. */
export function buildImage(dockerfile: string, context: string): Image {
  return readImage(build(dockerfile, context));
}

export function buildSidelog(): string {
  return build('deploy/docker/Dockerfile', '.');
}

/** Returns the key of the image. */
function build(dockerfile: string, context: string): string {
  const text = readFileSync(dockerfile, 'utf8').replace(/\\\n/g, ' ');
  const bases = basesOf(text);
  const hash = createHash('sha256').update(`${text}\0${bases}\0`).update(readFileSync(BUILD_SCRIPT));
  for (const file of sourcesOf(text, context).flatMap((source) => filesIn(join(context, source)))) {
    hash.update(`\0${resolve(file).slice(resolve(context).length)}\0`).update(readFileSync(file));
  }
  const key = `image-${hash.digest('hex').slice(0, 16)}`;
  mkdirSync(IMAGES, { recursive: true });
  if (!existsSync(join(IMAGES, `${key}.json`))) {
    const isolate = ['unshare', '--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
    const script = ['bash', BUILD_SCRIPT, CONTAINERS, NODE_26, key, resolve(dockerfile), resolve(context)];
    const command = [join(CONTAINERS, 'lock'), 'nice', ...isolate, ...script, ...bases];
    const options = { encoding: 'utf8', timeout: BUILD_TIMEOUT_MS } as const;
    const { status, stdout, stderr } = spawnSync('flock', ['--no-fork', ...command], options);
    if (status !== 0) throw new Error(`${dockerfile} was not built:\n${stdout}${stderr}`);
  }
  // The build script removes images that have not been used for twelve hours.
  utimesSync(join(IMAGES, `${key}.json`), new Date(), new Date());
  return key;
}

/** Returns NAME=IMAGE for each base image that the Dockerfile names and that exists here. */
function basesOf(dockerfile: string): string[] {
  const names = new Set(dockerfile.match(/(?<=^FROM +|^COPY +--from=)\S+/gm));
  return [...names].flatMap((name) => {
    if (/^(node|python):/.test(name)) return [`${name}=stand-in`];
    return name === 'sidelog' ? [`${name}=${buildSidelog()}`] : [];
  });
}

/** Returns the paths that the Dockerfile copies from its context. A wildcard counts as the whole context. */
function sourcesOf(dockerfile: string, context: string): string[] {
  const lines = dockerfile.match(/^(COPY|ADD) (?!.*--from=).*/gm) ?? [];
  const words = lines.flatMap((line) => line.trim().split(/\s+/).slice(1, -1));
  const sources = words.filter((word) => !word.startsWith('--'));
  return sources.map((source) => (existsSync(join(context, source)) ? source : '.'));
}

function filesIn(path: string): string[] {
  if (!statSync(path).isDirectory()) return [path];
  const names = readdirSync(path).sort();
  return names.flatMap((name) => filesIn(join(path, name)));
}

function readImage(key: string): Image {
  const { config } = JSON.parse(readFileSync(join(IMAGES, `${key}.json`), 'utf8')).Docker;
  const layers = readFileSync(join(IMAGES, `${key}.layers`), 'utf8').split(':');
  return { config, layers: layers.map((layer) => join(CONTAINERS, 'store/overlay', layer)) };
}

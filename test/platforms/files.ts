// Prepares the files that a guest gets: the shipped deployment files, the manual's recipes, and what they run.
import { execFileSync } from 'node:child_process';
import { copyFileSync, cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CACHE } from '../../.ci/cache.mjs';
import { buildSidelog } from '../support/containers/image.ts';
import { blocksOf } from '../support/manual.ts';

export function addRecipes(directory: string): void {
  const [running, restoring, deploying] = [
    'operating/running',
    'emergencies/restore-a-backup',
    'operating/deploying',
  ].map((page) => `docs/${page}.md`);
  // The last block starts the nodes of a cluster.
  const restoreOnAnyNode = blocksOf(restoring, 'sh', 'Commands').slice(0, -1);
  const startSingleNode = blocksOf(restoring, 'text', 'Commands');
  const recipes = {
    install: blocksOf(running, 'text', 'Run as a systemd service')[0],
    restore: [...restoreOnAnyNode, ...startSingleNode].join('test $? = 0\n'),
    // The guest has no network, so the host builds the image.
    docker: blocksOf(deploying, 'sh')[0].replace(/^docker build .*\n/, ''),
    compose: blocksOf(deploying, 'sh', 'Docker Compose')[0].replace(' up ', ' up --no-build '),
  };
  for (const [name, text] of Object.entries(recipes)) writeFileSync(join(directory, `${name}.sh`), text);
  cpSync('deploy', join(directory, 'deploy'), { recursive: true });
}

export function addExecutable(directory: string): void {
  mkdirSync(join(directory, 'dist'));
  execFileSync(join(CACHE, 'node_modules/node/bin/node'), [
    'deploy/executable.mjs',
    join(directory, 'dist/sidelog'),
  ]);
}

export function addImages(directory: string): void {
  const containers = join(CACHE, 'containers');
  const script = ['bash', 'test/platforms/export-images.sh', containers, buildSidelog(), directory];
  execFileSync('flock', [join(containers, 'lock'), 'unshare', '--net', '--mount', ...script]);
}

export function addKubelet(directory: string): void {
  copyFileSync(join(CACHE, 'platforms/kubernetes/bin/kubelet'), join(directory, 'kubelet'));
}

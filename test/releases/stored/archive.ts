// A fixture is a tar archive, compressed with Brotli, at fixtures/RELEASE/KIND.tar.br. It has the files that the
// release wrote, and `expected.json`, which says what a server must find in them.
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import type { S3Mock } from '../../support/s3-mock.ts';
import { temporaryFolder } from '../../support/sidecar.ts';
import type { Written } from './contents.ts';

const FIXTURES = 'test/releases/stored/fixtures';
const EXPECTED = 'expected.json';
const OBJECTS = 'objects.json';
const ARCHIVE_BYTES_MAX = 512 * 1024 * 1024;

export type Kind = 'stopped' | 'killed' | 'power-cut' | 'backup' | 'bucket' | 'pool' | 'cluster';

export interface Expected {
  readonly contents?: Written;
  /** The bodies in a pool's backlog. */
  readonly backlog?: string[];
  /** The acknowledged records of each log before a power cut, as pairs of an offset and an id. */
  readonly acknowledged?: [number, number][][];
  /** The ids of each log's records that were in flight during a power cut. */
  readonly unanswered?: number[][];
}

export interface Fixture extends Expected {
  readonly folder: string;
  /** When the release had finished writing. */
  readonly frozenMs: number;
}

export function pathOf(version: string, kind: Kind): string {
  return join(FIXTURES, version, `${kind}.tar.br`);
}

export function pack(path: string, folder: string, expected: Expected): void {
  writeFileSync(join(folder, EXPECTED), JSON.stringify({ ...expected, frozenMs: Date.now() }));
  const flags = ['--create', '--sort=name', '--owner=0', '--group=0', '--numeric-owner'];
  const tar = execFileSync('tar', [...flags, ...readdirSync(folder)], {
    cwd: folder,
    maxBuffer: ARCHIVE_BYTES_MAX,
  });
  const params = { [constants.BROTLI_PARAM_LGWIN]: 24, [constants.BROTLI_PARAM_QUALITY]: 9 };
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, brotliCompressSync(tar, { params }));
}

/** Extracts a fixture into a temporary folder. */
export function unpack(path: string): Fixture {
  const folder = temporaryFolder();
  execFileSync('tar', ['-xmf', '-'], { cwd: folder, input: brotliDecompressSync(readFileSync(path)) });
  return { ...JSON.parse(readFileSync(join(folder, EXPECTED), 'utf8')), folder };
}

/** Stores each object as a numbered file, because a key need not be a valid path. */
export function saveObjects(store: S3Mock, folder: string): void {
  const objects = [...store.objects];
  for (const [index, [, { bytes }]] of objects.entries())
    writeFileSync(join(folder, `object-${index}`), bytes);
  writeFileSync(
    join(folder, OBJECTS),
    JSON.stringify(objects.map(([key, { modifiedMs }]) => ({ key, modifiedMs }))),
  );
}

export function loadObjects(store: S3Mock, folder: string): void {
  const objects: { key: string; modifiedMs: number }[] = JSON.parse(
    readFileSync(join(folder, OBJECTS), 'utf8'),
  );
  for (const [index, { key, modifiedMs }] of objects.entries())
    store.objects.set(key, { bytes: readFileSync(join(folder, `object-${index}`)), modifiedMs });
}

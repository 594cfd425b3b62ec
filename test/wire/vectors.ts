// Reads the golden vectors of conformance/vectors and compares decoded values with their `fields`.
import { existsSync, readFileSync } from 'node:fs';
import * as assert from 'uvu/assert';
import { BatchBuilder } from '../../src/wire/batch.ts';
import type { BatchOptions, CompressedBody } from '../../src/wire/batch.ts';
import { greaseType } from '../../src/wire/layout.ts';
import { PrefaceReader } from '../../src/wire/session/handshake.ts';

export interface Row {
  id: string;
  kind: string;
  hex: string;
  base?: string;
  note?: string;
  fields?: any;
  expect?: any;
}

const FOLDER = 'conformance/vectors';

/** Frame length that a server takes unless configured otherwise. */
export const FRAME_SIZE = 4 * 1024 * 1024;

export function rowsOf(file: string): Row[] {
  return JSON.parse(readFileSync(`${FOLDER}/${file}`, 'utf8')).rows;
}

export function hasVectors(file: string): boolean {
  return existsSync(`${FOLDER}/${file}`);
}

/** What a server reads from a preface; null when the magic is wrong. */
export function readPreface(bytes: Buffer): PrefaceReader | null {
  const preface = new PrefaceReader();
  return preface.push(bytes) < 0 ? null : preface;
}

/** A batch of `count` records with this body, whatever is in it. */
export function compressedBatch(count: number, body: CompressedBody, options: BatchOptions = {}): Buffer {
  const builder = new BatchBuilder();
  for (let i = 0; i < count; i++) builder.add({ value: '' });
  return builder.finish(options, body);
}

const camel = (key: string): string => key.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());

/** Asserts that `mine` is what a vector says: u64 as decimal strings, bytes as hex, NONE by name. */
export function assertMatches(mine: any, theirs: any, path: string): void {
  if (Buffer.isBuffer(mine)) assert.is(mine.toString('hex'), theirs, path);
  else if (typeof mine === 'number') assert.is(mine, theirs === 'NONE' ? -1 : Number(theirs), path);
  else if (typeof mine === 'boolean' && typeof theirs === 'number') assert.is(Number(mine), theirs, path);
  else if (theirs === null) assert.is(mine ?? null, null, path);
  else if (Array.isArray(theirs) && !Array.isArray(mine)) {
    assert.equal(Object.entries(mine).map(([key, value]) => ({ key, value })), theirs, path);
  } else if (Array.isArray(theirs)) {
    assert.is(mine.length, theirs.length, `${path}.length`);
    theirs.forEach((value, i) => assertMatches(mine[i], value, `${path}[${i}]`));
  } else if (theirs !== null && typeof theirs === 'object') {
    for (const [key, value] of Object.entries(theirs)) assertMatches(mine[camel(key)], value, `${path}.${key}`);
  } else assert.is(mine, theirs, path);
}

const GREASE = new Set(Array.from({ length: 8 }, (_, n) => greaseType(n)));

export const isGrease = (type: number): boolean => GREASE.has(type);

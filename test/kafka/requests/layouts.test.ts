// Compares the layout of every served version with the message definitions in Apache Kafka's client jar. Real clients
// use only a few of those versions.
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { MessageReader, MessageWriter, type Schema } from '../../../src/kafka-wire/schema.ts';
import { isFlexible } from '../../../src/kafka/requests/api.ts';
import { APIS } from '../../../src/kafka/requests/api-versions.ts';
import { endAll, hasProgram, skipUnless, temporaryFolder } from '../../support/sidecar.ts';
import { JARS } from '../../external/kafka/programs.mjs';

const test = suite('kafka/requests/layouts');
const SIZES: Readonly<Record<string, number>> = { int8: 1, int16: 2, int32: 4, int64: 8 };

interface Field {
  readonly type: string;
  readonly versions: string;
  readonly nullableVersions?: string;
  readonly tag?: number;
  readonly fields?: readonly Field[];
}

interface Definition {
  readonly validVersions: string;
  readonly flexibleVersions: string;
  readonly commonStructs?: readonly { name: string; fields: readonly Field[] }[];
  readonly fields: readonly Field[];
}

/** `range` is `none`, `3`, `3+` or `3-5`. */
function includes(range: string, version: number): boolean {
  const [first, last = range.endsWith('+') ? Infinity : first] = range
    .replace('+', '')
    .split('-')
    .map(Number);
  return version >= first! && version <= last!;
}

/** Encodes a message in which every field has a value, and every array has two elements. */
function sampleOf({ fields, flexibleVersions, commonStructs }: Definition, version: number): Buffer {
  const isCompact = includes(flexibleVersions, version);
  const length = (value: number, size: number): number[] =>
    isCompact ? [value + 1] : [...Array(size - 1).fill(0), value];
  const encode = (type: string, members?: readonly Field[]): number[] => {
    if (type.startsWith('[]'))
      return [...length(2, 4), ...[0, 1].flatMap(() => encode(type.slice(2), members))];
    if (members !== undefined) {
      const present = members.filter((field) => field.tag === undefined && includes(field.versions, version));
      // A struct that may be null begins with a byte that says that it is not.
      const prefixOf = ({ type, fields, nullableVersions }: Field): number[] =>
        fields !== undefined && !type.startsWith('[]') && nullableVersions !== undefined ? [1] : [];
      const encoded = present.flatMap((field) => [
        ...prefixOf(field),
        ...encode(
          field.type,
          field.fields ?? commonStructs?.find(({ name }) => field.type.endsWith(name))?.fields,
        ),
      ]);
      return [...encoded, ...(isCompact ? [0] : [])];
    }
    if (type === 'string') return [...length(3, 2), 97, 98, 99];
    if (type === 'bytes' || type === 'records') return [...length(3, 4), 200, 201, 202];
    if (type === 'uuid') return Array(16).fill(7);
    return type === 'bool' ? [1] : [...Array(SIZES[type]! - 1).fill(0), 9];
  };
  return Buffer.from(encode('message', fields));
}

function assertLayout(
  schema: Schema<unknown>,
  sample: Buffer,
  version: number,
  flexible: boolean,
  title: string,
): void {
  const r = Object.assign(new MessageReader(sample), { version, isFlexible: flexible });
  const w = Object.assign(new MessageWriter(version), { isFlexible: flexible });
  schema.write(w, schema.read(r));
  assert.is(r.remaining, 0, title);
  // A request that has both a topic's name and its id keeps only the name.
  const withoutIds = (bytes: Buffer): string => bytes.toString('hex').replaceAll('07', '00');
  assert.is(withoutIds(Buffer.concat(w.chunks())), withoutIds(sample), title);
}

test.after(endAll);

test("every served version has Kafka's layout", () => {
  if (!skipUnless(existsSync(JARS) && hasProgram('jar'), "Kafka's jars are missing; .ci/long fetches them"))
    return;
  const folder = temporaryFolder();
  const jar = readdirSync(JARS).find((name) => name.startsWith('kafka-clients-'))!;
  execFileSync('jar', ['xf', join(JARS, jar), 'common/message'], { cwd: folder });
  let count = 0;
  for (const api of APIS.values()) {
    for (const [kind, schema] of [
      ['Request', api.request],
      ['Response', api.response],
    ] as const) {
      const text = readFileSync(join(folder, 'common/message', `${api.name}${kind}.json`), 'utf8');
      const definition: Definition = JSON.parse(text.replace(/^\s*\/\/.*$/gm, ''));
      for (let version = api.versions[0]; version <= api.versions[1]; version++) {
        // Kafka 4 has dropped the definitions of some old versions.
        if (!includes(definition.validVersions, version)) continue;
        const title = `${api.name}${kind} ${version}`;
        assertLayout(schema, sampleOf(definition, version), version, isFlexible(api, version), title);
        count++;
      }
    }
  }
  assert.ok(count > 300, `only ${count} layouts were compared`);
});

test.run();

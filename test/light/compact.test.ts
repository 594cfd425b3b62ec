// The build removes indentation and comments without changing the program or invalidating its source map.
import { readFileSync } from 'node:fs';
import { SourceMap, type SourceMapping } from 'node:module';
import { pathToFileURL } from 'node:url';
import { runInNewContext } from 'node:vm';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BUILT } from '../support/sidecar.ts';
import { BUNDLE } from './loaded.ts';

const test = suite('light/compact');

test('indentation and comments are removed from code, and kept in template literals', async () => {
  // The module is imported at run time, because it uses esbuild, which cannot be bundled.
  const { compact } = await import(pathToFileURL('tools/build-compact.mjs').href);
  const source = `
    /**
     * A comment.
     */
    const count = 2;
    // Another comment.
    text = \`first
      // second \${count + 1}
      /** third
    \`;`;
  const { code } = await compact(source, '');
  assert.is(runInNewContext(code), runInNewContext(source));
  assert.equal(code.split('\n').slice(0, 7), ['', '', '', '', 'const count = 2;', '', 'text = `first']);
});

test('the source map locates the private fields of the built program', () => {
  const payload = JSON.parse(readFileSync(`${BUILT}.map`, 'utf8'));
  const map = new SourceMap(payload);
  const sources = payload.sourcesContent.map((text: string) => text.split('\n'));
  let checked = 0;
  for (const [index, line] of BUNDLE.split('\n').entries()) {
    const field = /(?<=^return this\.)#\w/.exec(line);
    if (field === null) continue;
    const entry = map.findEntry(index, field.index) as SourceMapping;
    const original = sources[payload.sources.indexOf(entry.originalSource)][entry.originalLine];
    assert.ok(original.startsWith(field[0], entry.originalColumn), line);
    checked += 1;
  }
  assert.ok(checked > 100);
});

test.run();

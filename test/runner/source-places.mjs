// Translates the stack traces of a failed test file from its bundles to the sources. Node's own
// --enable-source-maps would read the maps at every start, which takes longer than many a file's tests.
import { existsSync, readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

export function withSourcePlaces(output) {
  const maps = new Map();
  return output.replace(/(file:\/\/\/\S+?):(\d+):(\d+)/g, (place, url, line, column) => {
    const bundle = relative('.', fileURLToPath(url));
    if (!bundle.startsWith('build/') || !existsSync(`${bundle}.map`)) return place;
    if (!maps.has(url)) maps.set(url, new SourceMap(JSON.parse(readFileSync(`${bundle}.map`, 'utf8'))));
    const { originalSource, originalLine, originalColumn } = maps.get(url).findEntry(line - 1, column - 1);
    if (originalSource === undefined) return place;
    return `${join(dirname(bundle), originalSource)}:${originalLine + 1}:${originalColumn + 1}`;
  });
}

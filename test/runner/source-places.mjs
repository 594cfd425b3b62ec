// Translates the stack traces of a failed test file from its bundle to the sources. Node's own
// --enable-source-maps would read the map at every start, which takes longer than many a file's tests.
import { readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';

export function withSourcePlaces(output, bundle) {
  const map = new SourceMap(JSON.parse(readFileSync(`${bundle}.map`, 'utf8')));
  const bundleUrl = pathToFileURL(bundle).href;
  return output.replace(/(file:\/\/\S+?):(\d+):(\d+)/g, (place, url, line, column) => {
    const { originalSource, originalLine, originalColumn } = map.findEntry(line - 1, column - 1);
    if (url !== bundleUrl || originalSource === undefined) return place;
    return `${join(dirname(bundle), originalSource)}:${originalLine + 1}:${originalColumn + 1}`;
  });
}

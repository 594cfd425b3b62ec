// What a process of the built program has loaded, read from V8's coverage of it.
import { readdirSync, readFileSync } from 'node:fs';
import type { Profiler } from 'node:inspector';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { BUILT, temporaryFolder } from '../support/sidecar.ts';

export const BUNDLE = readFileSync(BUILT, 'utf8');

/** The build names each source where it begins. */
export function sourcesIn(text: string): string[] {
  return [...text.matchAll(/^ *\/\/! src\/(\S+)$/gm)].map((match) => match[1]!);
}

export class LoadWatch {
  readonly #folder = temporaryFolder();
  /** For the process. */
  readonly env = { NODE_V8_COVERAGE: this.#folder };

  /** After it has ended: its sources as paths below src/, and Node's modules as `node:tls`. */
  loaded(): string[] {
    const report = readFileSync(join(this.#folder, readdirSync(this.#folder)[0]!), 'utf8');
    const scripts = (JSON.parse(report) as { result: Profiler.ScriptCoverage[] }).result;
    const { functions } = scripts.find(({ url }) => url === pathToFileURL(BUILT).href)!;
    const chunks = functions.filter(({ functionName }) => functionName.startsWith('src/'));
    const sources = chunks
      .map(({ ranges }) => ranges[0]!)
      .filter(({ count }) => count > 0)
      .flatMap(({ startOffset, endOffset }) => sourcesIn(BUNDLE.slice(startOffset, endOffset)));
    return [...sources, ...scripts.map(({ url }) => url).filter((url) => url.startsWith('node:'))];
  }
}

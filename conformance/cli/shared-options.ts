// The options that the commands `run` and `client` share: lists of case patterns, and report files.
import { closeSync, openSync, readFileSync } from 'node:fs';
import { UsageError, write } from './args.ts';

/** `@file` is a list with one pattern on each line, where `#` begins a comment. */
export function patterns(words: readonly string[]): string[] {
  return words.flatMap((word) => {
    if (!word.startsWith('@')) return [word];
    let lines: string[];
    try {
      lines = readFileSync(word.slice(1), 'utf8').split('\n');
    } catch (error) {
      throw new UsageError((error as Error).message);
    }
    return lines.map((line) => line.replace(/#.*/, '').trim()).filter((line) => line !== '');
  });
}

export interface ReportFile {
  readonly format: 'json' | 'junit' | 'html';
  readonly file: string;
}

/** Parses `FORMAT=FILE`. It creates the file now, so that a missing folder does not cost a whole run. */
export function reportFile(word: string): ReportFile {
  const [, format, file] = /^(json|junit|html)=(.+)$/.exec(word) ?? [];
  if (file === undefined)
    throw new UsageError(`--report ${word}: must be json=FILE, junit=FILE or html=FILE`);
  write(() => closeSync(openSync(file, 'a')));
  return { format: format as ReportFile['format'], file };
}

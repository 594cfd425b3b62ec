// Builds shell commands from paths that may contain spaces or quotes.

export function quoted(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}

/** A template tag that quotes each inserted value as one word. */
export function shell(parts: TemplateStringsArray, ...words: string[]): string {
  return String.raw({ raw: parts }, ...words.map(quoted));
}

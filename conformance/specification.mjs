// The pages that have requirements, as one text.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export function readSpecification(root = '.') {
  const docs = join(root, 'docs');
  const extensions = readdirSync(join(docs, 'protocol')).filter((name) => name.endsWith('.md'));
  return ['protocol.md', ...extensions.sort().map((name) => join('protocol', name))]
    .map((name) => readFileSync(join(docs, name), 'utf8'))
    .join('\n');
}

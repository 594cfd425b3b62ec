// The pages that have requirements, as one text.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export function readSpecification(root = '.') {
  const docs = join(root, 'docs');
  const extensions = readdirSync(docs).filter((name) => /^protocol-.+\.md$/.test(name));
  return ['protocol.md', ...extensions.sort()]
    .map((name) => readFileSync(join(docs, name), 'utf8'))
    .join('\n');
}

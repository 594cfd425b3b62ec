// The pages that have requirements, as one text.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const PAGES = [
  'docs/protocol.md',
  'docs/protocol-origin.md',
  'docs/protocol-groups.md',
  'docs/protocol-jobs.md',
  'docs/protocol-outcomes.md',
  'docs/protocol-idempotency.md',
  'docs/protocol-keys.md',
  'docs/protocol-schedules.md',
  'docs/protocol-schedule-ids.md',
  'docs/protocol-cron.md',
  'docs/protocol-budget.md',
  'docs/protocol-follow-key.md',
  'docs/protocol-fair.md',
  'docs/protocol-job-search.md',
  'docs/protocol-clients.md',
];

export function readSpecification(root = '.') {
  return PAGES.map((page) => readFileSync(join(root, page), 'utf8')).join('\n');
}

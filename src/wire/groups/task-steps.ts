// Lists the stored steps of a job for display. The command and the dashboard share this file, so it uses nothing
// from Node. Any producer can write to a journal log, so the records may have any content.

/** The number of checkpoints to request at once. */
export const CHECKPOINTS_PER_PAGE = 1_000;
const PAGES_MAX = 20;
const STEPS_MAX = 100;
const NAME_LENGTH_MAX = 200;
const VALUE_LENGTH_MAX = 200;

export interface StepSummary {
  readonly name: string;
  /** When the step was stored, in Unix milliseconds. */
  readonly storedAt: number;
  /** The beginning of the value's JSON text, or null if the step returned nothing. */
  readonly valueJson: string | null;
  readonly valueTruncated: boolean;
}

export interface StepList {
  /** In the order in which they were stored. */
  readonly steps: readonly StepSummary[];
  /** True if the job may have further steps. */
  readonly stepsTruncated: boolean;
}

export interface CheckpointPage {
  readonly records: readonly { readonly text: string; readonly appendTime: number }[];
  /** The offset of the next page, or null after the last one. */
  readonly next: number | null;
}

/** `readPage` reads the job's checkpoint key. */
export async function listSteps(
  readPage: (from: number | 'earliest') => Promise<CheckpointPage>,
): Promise<StepList> {
  const steps: StepSummary[] = [];
  let from: number | 'earliest' | null = 'earliest';
  for (let pages = 0; from !== null && pages < PAGES_MAX && steps.length <= STEPS_MAX; pages++) {
    const page: CheckpointPage = await readPage(from);
    steps.push(...page.records.flatMap(({ text, appendTime }) => stepOf(text, appendTime) ?? []));
    from = page.next;
  }
  return { steps: steps.slice(0, STEPS_MAX), stepsTruncated: from !== null || steps.length > STEPS_MAX };
}

/** Returns null for an attempt's mark, and for a record that is no checkpoint. */
function stepOf(text: string, storedAt: number): StepSummary | null {
  let name: unknown;
  try {
    name = (JSON.parse(text) as { step?: unknown }).step;
  } catch {
    return null;
  }
  if (typeof name !== 'string') return null;
  const value = valueTextOf(text);
  return {
    name: name.slice(0, NAME_LENGTH_MAX),
    storedAt,
    valueJson: value?.slice(0, VALUE_LENGTH_MAX) ?? null,
    valueTruncated: value !== null && value.length > VALUE_LENGTH_MAX,
  };
}

/** Returns the source text of the field `value` of a valid JSON object. Parsing it would round large integers. */
function valueTextOf(json: string): string | null {
  let depth = 0;
  let previous = '';
  let start: number | null = null;
  for (const { 0: token, index } of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]:,]/g)) {
    if (depth === 1 && start !== null && (token === ',' || token === '}'))
      return json.slice(start, index).trim();
    if (depth === 1 && token === ':' && previous === '"value"') start = index + 1;
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    previous = token;
  }
  return null;
}

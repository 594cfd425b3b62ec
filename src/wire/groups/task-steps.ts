// Lists the stored steps and the output of a job for display. The command and the dashboard share this file, so it uses
// nothing from Node. Any producer can write to a journal log, so the records may have any content.

/** The number of records to request at once. */
export const CHECKPOINTS_PER_PAGE = 1_000;
export const OUTPUT_PER_PAGE = 1_000;
const PAGES_MAX = 20;
const VALUES_MAX = 100;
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

export interface EmittedValue {
  /** In Unix milliseconds. */
  readonly emittedAt: number;
  /** The beginning of the value's JSON text. */
  readonly valueJson: string;
  readonly valueTruncated: boolean;
}

export interface OutputList {
  /** The latest values, oldest first. */
  readonly output: readonly EmittedValue[];
  /** The number of values since the last reset, including those that `output` omits. */
  readonly outputCount: number;
  /** True if the job has later values, which were not read. */
  readonly outputTruncated: boolean;
}

export interface OutputPage {
  readonly records: readonly { readonly type: unknown; readonly text: string; readonly appendTime: number }[];
  readonly nextOffset: number;
  readonly committedEnd: number;
}

/** Reads a job's output key. Each call of `read` continues where the previous one stopped. */
export class OutputTail {
  #from: number | 'earliest' = 'earliest';
  #values: EmittedValue[] = [];
  #count = 0;

  async read(
    readPage: (from: number | 'earliest') => Promise<OutputPage>,
    pagesMax: number,
  ): Promise<OutputList> {
    let hasMore = true;
    for (let pages = 0; hasMore && pages < pagesMax; pages++) {
      const from = this.#from;
      const { records, nextOffset, committedEnd } = await readPage(from);
      // An overlapping call has added this page.
      if (from !== this.#from) continue;
      for (const record of records) this.#add(record);
      this.#values = this.#values.slice(-VALUES_MAX);
      this.#from = nextOffset;
      hasMore = nextOffset < committedEnd;
    }
    return { output: [...this.#values], outputCount: this.#count, outputTruncated: hasMore };
  }

  #add({ type, text, appendTime }: OutputPage['records'][number]): void {
    if (type === 'reset') [this.#values, this.#count] = [[], 0];
    if (type !== 'value') return;
    const valueJson = text.slice(0, VALUE_LENGTH_MAX);
    this.#values.push({ emittedAt: appendTime, valueJson, valueTruncated: valueJson.length < text.length });
    this.#count++;
  }
}

/** Says which values a list omits, or returns ''. */
export function omissionOf({ output, outputCount, outputTruncated }: OutputList): string {
  const earlier =
    outputCount > output.length ? `The first ${outputCount - output.length} values are not shown.` : '';
  return `${earlier}${outputTruncated ? ' Later values were not read.' : ''}`.trim();
}

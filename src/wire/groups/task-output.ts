// Collects the latest values that a job has emitted, for display. The command and the dashboard share this file, so it
// uses nothing from Node. Any producer can write to a journal log, so the records may have any content.

/** The number of records to request at once. */
export const OUTPUT_PER_PAGE = 1_000;
const VALUES_MAX = 100;
const VALUE_LENGTH_MAX = 200;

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

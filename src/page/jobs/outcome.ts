// The outcome and the result of a finished job.
import { type Failure, request } from '../api.ts';
import { element, type Mood, small } from '../dom.ts';
import { size, visible } from '../format.ts';
import { bytesOf, type Encoded, render, SHOWN_SIZE_MAX, viewsOf } from '../value.ts';
import type { JobStatus } from './responses.ts';

type Outcome = NonNullable<JobStatus['outcome']>;

export const OUTCOMES: Readonly<Record<Outcome, readonly [Mood, meaning: string]>> = {
  done: ['good', 'The job succeeded.'],
  dead: ['bad', 'The job failed.'],
  canceled: ['warn', 'The job was canceled or purged.'],
  discarded: ['warn', 'The job was dead, and was discarded.'],
  lost: ['bad', 'The record was deleted before the job succeeded.'],
  unknown: ['warn', 'The job is older than the queue, or its outcome is no longer stored.'],
};

const RESULT_FIELD = ',"result":';

/** Keeps the result, which is the response's last field, as text. Parsing would round large numbers. */
export function requestStatus(path: string): Promise<JobStatus | Failure> {
  return request<JobStatus>(path, 'GET', undefined, (text) => {
    const at = text.indexOf(RESULT_FIELD);
    const resultJson = at < 0 ? undefined : text.slice(at + RESULT_FIELD.length, text.lastIndexOf('}'));
    return { ...JSON.parse(text), resultJson };
  });
}

export function resultOf(job: JobStatus): Element[] {
  if (job.resultState === null) return [];
  const title = element('h3', {}, 'Result');
  switch (job.resultState) {
    case 'empty':
      return [title, small('The handler returned nothing.')];
    case 'forbidden':
      return [title, small('Viewing the result requires the read permission.')];
    case 'missing':
      return [title, small(`The result is missing: ${visible(job.resultError ?? '')}`)];
    case 'present':
      return [title, ...renderValue(job.resultJson ?? { base64: job.resultBase64 ?? '' })];
  }
}

export function renderValue(encoded: Encoded): Element[] {
  const bytes = bytesOf(encoded);
  const text = new TextDecoder().decode(bytes);
  const view = viewsOf(text.includes('\ufffd') ? encoded : text, bytes.length)[0]!;
  const isCut = bytes.length > SHOWN_SIZE_MAX[view];
  const note = isCut ? [small(`The first ${size(SHOWN_SIZE_MAX[view])} of ${size(bytes.length)}`)] : [];
  return [render(bytes, view), ...note];
}

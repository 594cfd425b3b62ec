// Prints a job's JSON result from its stored text, because parsing it would change its numbers.
import type { JobStatus } from '../../client/client.ts';

/** Removes the white space between the tokens of valid JSON. */
export function compactJson(json: string): string {
  return json.replace(/("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g, '$1');
}

/** Returns the status as one line of JSON. */
export function jobJson({ result, resultJson, ...facts }: JobStatus): string {
  if (Buffer.isBuffer(result)) return JSON.stringify({ ...facts, resultBase64: result.toString('base64') });
  const json = JSON.stringify(facts);
  return resultJson === undefined ? json : `${json.slice(0, -1)},"result":${compactJson(resultJson)}}`;
}

// The stream protocol carries only values. It can show neither keys, tombstones nor copies, so it does not serve
// compacted logs.
import { HttpError } from '../http-error.ts';

export function notReadableAsStream(): HttpError {
  const problem = 'this log is compacted, and a stream cannot show its keys, tombstones or copies';
  return new HttpError(400, `${problem}: read /v1/logs/NAME/records instead`);
}

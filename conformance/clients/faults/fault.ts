// A fault that is planted in a copy of a client library, and the cases that must catch it.
import type { Patch } from '../../../test/planted/plant.ts';

export interface ClientFault extends Patch {
  readonly name: string;
  /** Ids without `client/`. A further patch of the same fault has none. */
  readonly cases: readonly string[];
}

/** In `replace`, `BUG` is true while this fault is on, and `$&` is the text that was found. */
export function faultsIn(file: string) {
  return (name: string, cases: string, find: string, replace: string): ClientFault => ({
    name,
    cases: cases === '' ? [] : cases.split(' '),
    file,
    find,
    replace: replace.replaceAll('$&', () => find).replaceAll('BUG', `MUT('${name}')`),
  });
}

// The server mutants for the section on rollbacks in docs/protocol.md.
import type { Fault } from '../server-mutants.ts';
import { mutantsIn } from './marked.ts';

const at = 'term === undefined || «session.lacksFeature?.(FEATURE.prevTerm)»';

export const prevTermMutants: readonly Fault[] = [
  ...mutantsIn('src/serve/reads/fetch.ts', [
    { name: 'prev-term-not-reported', bug: 'a read never has the TLV prev_term', at, code: 'true' },
    {
      name: 'prev-term-without-bit',
      bug: 'a read has prev_term although bit 17 is not active',
      at,
      code: 'false',
    },
  ]),
  ...mutantsIn('src/serve/writes.ts', [
    {
      name: 'prev-term-of-position-ignored',
      bug: 'PUT_POSITION ignores prev_term',
      at: 'if («mustCheck» && wasRolledBack',
      code: 'false',
    },
  ]),
];

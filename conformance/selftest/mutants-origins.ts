// Faults of origin cursors and of the feature bits.
import type { Fault } from './server-mutants.ts';

export const originMutants: readonly Fault[] = [
  {
    faults: {
      'cursor-ignored': 'the expected cursor is ignored',
      'cursor-vs-committed': 'the expected cursor is compared with what is committed',
    },
    file: 'src/serve/origins.ts',
    find: 'if ((stored?.next ?? NONE) !== expected) {',
    replace: `const compared = MUT('cursor-vs-committed') ? replica.state.modules.of(ORIGINS).get(origin) : stored;
  if (!MUT('cursor-ignored') && (compared?.next ?? NONE) !== expected) {`,
  },
  {
    faults: { 'few-origins': 'a log keeps one origin too few' },
    file: 'src/replica/modules/origins.ts',
    find: 'this.#clients.size > ORIGINS_MAX',
    replace: "this.#clients.size > ORIGINS_MAX - (MUT('few-origins') ? 1 : 0)",
  },
  {
    faults: { 'features-always': 'ops are served whose feature bit is not active' },
    file: 'src/wire/session/session.ts',
    find: 'return (feature & ~this.#features) !== 0',
    replace: "return !MUT('features-always') && (feature & ~this.#features) !== 0",
  },
];

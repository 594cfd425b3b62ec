// Bugs in the rules of pushes. test/sim/push.test.ts must find each.
import type { Patch } from './plant.ts';

export const pushBugs: readonly Patch[] = [
  {
    file: 'src/features/push/response.ts',
    find: 'if (status >= 200 && status < 300) return null;',
    replace: `if (status >= 200 && status < (MUT('redirect-is-done') ? 400 : 300)) return null;
      if (MUT('not-found-is-done') && status === 404) return null;`,
  },
  {
    file: 'src/features/push/sender.ts',
    find: 'if (response instanceof Error) throw',
    replace: `if (MUT('broken-connection-is-done') && response.name === 'Error') return null;
      if (response instanceof Error) throw`,
  },
  {
    file: 'src/features/push/http-endpoint.ts',
    find: 'if (exchange.isComplete ||',
    replace: "if (MUT('cut-off-response-is-done') || exchange.isComplete ||",
  },
  {
    file: 'src/features/push/http-endpoint.ts',
    find: 'if (!exchange.isConnected) return this.#notSent(error);',
    replace: "if (!exchange.isConnected && !MUT('refusal-uses-attempt')) return this.#notSent(error);",
  },
  {
    file: 'src/features/push/sender.ts',
    find: 'Math.floor(timeoutMs / 2)',
    replace: "(MUT('connecting-outlasts-timeout') ? Infinity : Math.floor(timeoutMs / 2))",
  },
  {
    file: 'src/features/push/sender.ts',
    find: 'this.#gates.breaker.trip(error);',
    replace: "MUT('claims-continue-in-outage') || this.#gates.breaker.trip(error);",
  },
];

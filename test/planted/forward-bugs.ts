// Planted bugs against what forwards promise. The worlds of `--forwards` must show every one.
import type { Patch } from './plant.ts';

export const forwardBugs: readonly Patch[] = [
  {
    file: 'src/features/forwards/http-target/http-outcome.ts',
    find: 'if (status >= 200 && status < 300) {',
    replace:
      "if ((status >= 200 && status < 300) || (MUT('wrong-password-counts-as-sent') && status === 401)) {",
  },
  {
    file: 'src/features/forwards/http-target/http-outcome.ts',
    find: 'return answer.isPartial === true ?',
    replace: "return answer.isPartial === true && !MUT('rejection-in-200-counts-as-sent') ?",
  },
  {
    file: 'src/features/forwards/redrive/redriver.ts',
    find: "if (outcome?.kind === 'delivered') {",
    replace:
      "if (outcome?.kind === 'delivered' || (MUT('failed-letter-is-closed') && outcome?.kind === 'failed')) {",
  },
  {
    file: 'src/features/forwards/redrive/redriver.ts',
    find: 'if (last === null || last.letter >= log.end) return false;',
    replace:
      "if (last === null || last.letter >= log.end || MUT('letter-with-lost-answer-sent-again')) return false;",
  },
  {
    file: 'src/features/forwards/dead-letters/letter-format.ts',
    find: "kind: reason === PARTLY_ACCEPTED ? 'partial' : 'ordinary',",
    replace:
      "kind: reason === PARTLY_ACCEPTED && !MUT('partly-accepted-sent-again') ? 'partial' : 'ordinary',",
  },
  {
    file: 'src/features/forwards/wait.ts',
    find: 'status.resending === 0;',
    replace: "(status.resending === 0 || MUT('wait-ignores-letters'));",
  },
  {
    file: 'src/features/forwards/http-target/http-sender.ts',
    find: "const open = this.#requests.find(({ state }) => state !== 'delivered');",
    replace:
      "const open = this.#requests.find(({ state }) => state !== 'delivered' && !MUT('position-passes-open-requests'));",
  },
  {
    file: 'src/features/forwards/sidelog-target/sidelog-sender.ts',
    find: 'position.advance(row, decision.offset);',
    replace:
      "if (MUT('lost-answer-sent-again')) position.renewOrigin(row); else position.advance(row, decision.offset);",
  },
  {
    file: 'src/features/forwards/targets/http.ts',
    find: 'redact(start, secrets)',
    replace: "redact(start, MUT('echoed-secret-shown') ? [] : secrets)",
  },
  {
    file: 'src/features/forwards/status/status.ts',
    find: 'behind: Math.max(0, end - position),',
    replace:
      "behind: MUT('no-lag-while-retrying') && state === 'retrying' ? 0 : Math.max(0, end - position),",
  },
];

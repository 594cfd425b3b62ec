// Planted bugs against what forwards promise. The worlds of `--forwards` must show every one.
import type { Patch } from './plant.ts';

export const forwardBugs: readonly Patch[] = [
  {
    file: 'src/forward/http-outcome.ts',
    find: 'if (status >= 200 && status < 300) {',
    replace:
      "if ((status >= 200 && status < 300) || (MUT('wrong-password-counts-as-sent') && status === 401)) {",
  },
  {
    file: 'src/forward/http-sender.ts',
    find: "const open = this.#requests.find(({ state }) => state !== 'delivered');",
    replace:
      "const open = this.#requests.find(({ state }) => state !== 'delivered' && !MUT('position-passes-open-requests'));",
  },
  {
    file: 'src/forward/sidelog-sender.ts',
    find: 'position.advance(row, decision.offset);',
    replace:
      "if (MUT('lost-answer-sent-again')) position.renewOrigin(row); else position.advance(row, decision.offset);",
  },
  {
    file: 'src/upstream/http.ts',
    find: 'shownText(body, secrets);',
    replace: "shownText(body, MUT('echoed-secret-shown') ? [] : secrets);",
  },
  {
    file: 'src/forward/status.ts',
    find: 'behind: Math.max(0, end - position),',
    replace:
      "behind: MUT('no-lag-while-retrying') && state === 'retrying' ? 0 : Math.max(0, end - position),",
  },
];

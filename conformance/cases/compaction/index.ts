// The cases of docs/protocol/compaction.md, and of the section on compacted logs in docs/protocol/keys.md.
import { byKeyCases } from './by-key.ts';
import { failureCases } from './failures.ts';
import { passCases } from './passes.ts';
import { settingCases } from './setting.ts';
import { tableStartCases } from './table-start.ts';

export const compactionCases = [
  ...settingCases,
  ...passCases,
  ...byKeyCases,
  ...failureCases,
  ...tableStartCases,
];

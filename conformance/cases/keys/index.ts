// The cases of docs/protocol/keys.md.
import { conditionCases } from './conditions.ts';
import { failureCases } from './failures.ts';
import { followKeyCases } from './follow.ts';
import { readCases } from './reads.ts';
import { settingCases } from './setting.ts';

export const keyIndexCases = [
  ...settingCases,
  ...readCases,
  ...conditionCases,
  ...followKeyCases,
  ...failureCases,
];

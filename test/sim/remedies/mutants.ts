// The planted bugs of test/planted/remedy-bugs.ts.
export const REMEDY_MUTANTS = [
  ['missing-newest-unnoticed', 'a log accepts records although its newest segment is missing'],
] as const;

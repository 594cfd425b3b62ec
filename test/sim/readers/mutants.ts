// The names and descriptions of the bugs in test/planted/soft-position-bugs.ts.
export const READER_MUTANTS: readonly (readonly [name: string, what: string])[] = [
  ['soft-positions-ignored', 'drop-read does not wait for soft positions'],
  ['assignment-not-held', 'a Kafka group gets no soft position at its assignment'],
  ['mirror-not-held', 'a mirror requests no soft position'],
  ['yield-not-counted', 'a trim does not count the records that soft positions yield'],
];

// The names and descriptions of the bugs in test/planted/mirror-bugs.ts.
export const MIRROR_MUTANTS: readonly (readonly [name: string, what: string])[] = [
  ['mirror-progress-lags', 'a mirror stores records with the progress before them'],
  ['mirror-ignores-promotion', 'a response that arrives after a promotion is stored'],
  ['mirror-admits-produce', 'a mirror accepts a local PRODUCE'],
  ['mirror-loss-not-counted', 'an overtaken mirror does not count what it missed'],
  ['mirror-load-skips-copies', "a load skips the source's copies"],
  ['mirror-sweep-skipped', 'a reload deletes no old key'],
  ['mirror-sweep-after-trim', 'a sweep runs although a part of its load was trimmed'],
  ['mirror-sweep-trusts-copies', 'a local copy of an old key counts as loaded'],
  ['mirror-follows-any-history', 'a mirror follows a recreated source'],
  ['mirror-position-untranslated', "a copied position keeps the source's offset"],
  ['mirror-position-overwrites', "a copy replaces a local client's position"],
  ['mirror-reports-uncommitted', "the mirror's position includes uncommitted records"],
];

// Finds the word that was probably meant by a mistyped one. It is for error messages only: nothing is ever
// done on a guess.

/** One of so many characters may be wrong. */
const CHARACTERS_PER_SLIP = 3;

/** The candidate that was probably meant: the only one that begins with `word`, or one with few differences; else null. */
export function nearest(word: string, candidates: readonly string[]): string | null {
  const wanted = plain(word);
  const begun = wanted.length < 2 ? [] : candidates.filter((candidate) => plain(candidate).startsWith(wanted));
  if (begun.length === 1) return begun[0]!;
  let best: string | null = null;
  // Fewer differences than characters, or every word would be near.
  let least = Math.min(wanted.length, 1 + Math.max(1, Math.floor(wanted.length / CHARACTERS_PER_SLIP)));
  for (const candidate of candidates) {
    const slips = slipsBetween(wanted, plain(candidate));
    if (slips < least) [best, least] = [candidate, slips];
  }
  return best;
}

/** `; did you mean …?`, or nothing. */
export function didYouMean(word: string, candidates: readonly string[]): string {
  const meant = nearest(word, candidates);
  return meant === null ? '' : `; did you mean ${meant}?`;
}

function plain(word: string): string {
  return word.toLowerCase().replaceAll('_', '-');
}

/** Characters that are missing, too many, wrong, or swapped with their neighbour (Damerau, Levenshtein). */
export function slipsBetween(a: string, b: string): number {
  let [before, last]: [number[], number[]] = [[], Array.from({ length: b.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const same = a[i - 1] === b[j - 1];
      row[j] = Math.min(last[j]! + 1, row[j - 1]! + 1, last[j - 1]! + (same ? 0 : 1));
      const swapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      if (swapped) row[j] = Math.min(row[j]!, before[j - 2]! + 1);
    }
    [before, last] = [last, row];
  }
  return last[b.length]!;
}

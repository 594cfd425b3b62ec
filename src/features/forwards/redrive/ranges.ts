// Sets of offsets, as ranges. Pure; a set is never changed, only replaced.
import type { Range, Ranges } from '../../../replica/modules/forwards/forward-redrive.ts';

export function only(offset: number): Range {
  return { from: offset, to: offset + 1 };
}

export function has(set: Ranges, offset: number): boolean {
  return set.some(({ from, to }) => from <= offset && offset < to);
}

export function sizeOf(set: Ranges): number {
  return set.reduce((size, { from, to }) => size + to - from, 0);
}

/** The ranges in `more` may be unsorted, overlapping or empty. */
export function union(set: Ranges, more: readonly Range[]): Ranges {
  const merged: Range[] = [];
  for (const range of [...set, ...more].sort((a, b) => a.from - b.from)) {
    if (range.from >= range.to) continue;
    const last = merged.at(-1);
    if (last === undefined || last.to < range.from) merged.push(range);
    else merged[merged.length - 1] = { from: last.from, to: Math.max(last.to, range.to) };
  }
  return merged;
}

export function difference(set: Ranges, removed: Ranges): Ranges {
  return set.flatMap(({ from, to }) => {
    const left: Range[] = [];
    let at = from;
    for (const hole of removed) {
      if (hole.to <= at || hole.from >= to) continue;
      if (hole.from > at) left.push({ from: at, to: hole.from });
      at = hole.to;
    }
    return at < to ? [...left, { from: at, to }] : left;
  });
}

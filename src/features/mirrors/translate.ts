// Translates a mirror's place into the offsets of another source, through a log whose records both have.
import type { Span } from '../../wire/operations/mirrors.ts';

/** The point after the last record that the mirror and the source both got from one log. */
export interface Meeting {
  /** The point's offset in the source, and in the mirror's log. */
  readonly offset: number;
  readonly local: number;
  /** Whether both still place a record of the common log directly before the point. */
  readonly followsRecord: boolean;
  /** The records of the common log that the mirror has not read, and that precede the source's copy. */
  readonly missed: number;
  /** Whether the mirror has read further in the common log than the source. */
  readonly isAhead: boolean;
}

/** Returns the meeting that is latest in the mirror's log, or null if the two have no log in common. */
export function latestMeeting(own: readonly Span[], ofSource: readonly Span[]): Meeting | null {
  const meetings = own.flatMap((mine) =>
    ofSource.filter(({ uid }) => uid === mine.uid).map((theirs) => meet(mine, theirs)),
  );
  return meetings.sort((a, b) => b.local - a.local || b.offset - a.offset)[0] ?? null;
}

function meet(mine: Span, theirs: Span): Meeting {
  const common = Math.min(mine.end, theirs.end);
  return {
    offset: theirs.local + Math.max(0, common - theirs.start),
    local: mine.local + Math.max(0, common - mine.start),
    followsRecord: common > Math.max(mine.start, theirs.start),
    missed: Math.max(0, theirs.start - mine.end),
    isAhead: mine.end > theirs.end,
  };
}

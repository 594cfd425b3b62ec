// The interface of the screens that show a list: a queue, a forward, a schedule or a key search.
import type { Failure } from '../api.ts';
import type { Route } from '../route.ts';

/** The object lives as long as the viewer stays on its screen. */
export interface Subject {
  /**
   * Fetches the data but draws nothing, because the viewer may have navigated away before the responses
   * arrive.
   */
  load(route: Route): Promise<Loaded | Failure>;
  /** Discards cached results, because the viewer has made a change or entered another token. */
  reset?(): void;
}

export interface Loaded {
  draw(): void;
  /** Set if the list of jobs or dead letters was denied or could not be read. */
  readonly failure: Failure | null;
  /** True if the screen hides payloads that another token might be allowed to read. */
  readonly isDenied?: boolean;
  /** True while a search is incomplete. The screen then loads again immediately. */
  readonly isPartial?: boolean;
}

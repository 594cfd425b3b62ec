// What the screens of a group and of a forward have in common.
import type { Failure } from '../api.ts';
import type { Route } from '../route.ts';

/** One group or forward, for as long as the viewer stays with it. */
export interface Subject {
  /** Asks the server, and draws nothing, since the viewer may have moved on when the answers come. */
  load(route: Route): Promise<Loaded | Failure>;
}

export interface Loaded {
  draw(): void;
  /** Of a list that the viewer may not see, or that could not be read. */
  readonly failure: Failure | null;
}

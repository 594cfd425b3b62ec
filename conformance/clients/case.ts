// What a case for clients is.
import { Failure } from '../engine/failure.ts';
import type { Profile } from '../wire/layouts.ts';
import type { ClientContext } from './context.ts';

export interface ClientCase {
  /** `client/area/slug`. */
  readonly id: string;
  readonly title: string;
  readonly reqs: readonly string[];
  readonly profile: Profile;
  /** The case runs once for each seed, which it finds in `t.seed`. */
  readonly isSeeded?: boolean;
  run(t: ClientContext): Promise<void>;
}

/** A failure of a case that checks many requirements. The violated one decides between a failure and a warning. */
export class Violation extends Failure {
  readonly req: string;

  /** `req` has no prefix: `'ERR-8'`. */
  constructor(req: string, what: string, expected: string, actual: string) {
    super(what, expected, actual);
    this.req = `SL-${req}`;
  }
}

type Define = (slug: string, reqs: string, title: string, run: ClientCase['run']) => ClientCase;

/** `reqs` is a list without the prefix: `'ERR-8 ERR-9'`. */
export function clientArea(name: string, profile: Profile = 'core'): Define {
  return (slug, reqs, title, run) => ({
    id: `client/${name}/${slug}`,
    title,
    reqs: reqs.split(' ').map((id) => `SL-${id}`),
    profile,
    run,
  });
}

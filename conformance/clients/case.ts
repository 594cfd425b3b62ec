// What a case for clients is.
import type { Profile } from '../wire/layouts.ts';
import type { ClientContext } from './context.ts';

export interface ClientCase {
  /** `client/area/slug`. */
  readonly id: string;
  readonly title: string;
  readonly reqs: readonly string[];
  readonly profile: Profile;
  run(t: ClientContext): Promise<void>;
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

// What the cases of version 1.1 share: a connection that offers all feature bits.
import type { Context, ReadyOptions } from '../engine/context.ts';
import type { Client } from '../net/client.ts';
import { ALL_FEATURE_BITS } from '../wire/layouts.ts';

export function featured(t: Context, options: ReadyOptions = {}): Promise<Client> {
  return t.ready({ ...options, hello: { minor: 1, features: ALL_FEATURE_BITS } });
}

// What the cases of version 1.1 share: a connection that offers all feature bits.
import type { Context, ReadyOptions } from '../engine/context.ts';
import type { Client } from '../net/client.ts';
import { ALL_FEATURE_BITS } from '../wire/layouts.ts';

export type Role = 'producer' | 'consumer' | 'admin' | 'guest';

/** Connects as a client with one permission, or as the guest with none. The case must declare the need `roles`. */
export async function asRole(t: Context, role: Role): Promise<Client> {
  const client = await t.client({ label: role });
  await client.open({ minor: 1, features: ALL_FEATURE_BITS });
  const token = role === 'guest' ? t.target.guest : t.target.roles[role];
  await client.ok('AUTH', { mech: 'token', data: Buffer.from(token!) });
  return client;
}

export function featured(t: Context, options: ReadyOptions = {}): Promise<Client> {
  return t.ready({ ...options, hello: { minor: 1, features: ALL_FEATURE_BITS } });
}

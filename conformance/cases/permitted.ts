// Checks which permissions an op requires.
import type { Context } from '../engine/context.ts';
import type { InputOf, OpName } from '../wire/layouts.ts';
import { asRole, type Role } from './featured.ts';

export const ANY_ROLE = ['producer', 'consumer', 'admin'] as const;

/** Each allowed role must get a response other than FORBIDDEN, and every other role must get FORBIDDEN. */
export async function expectPermitted<Op extends OpName>(
  t: Context,
  op: Op,
  request: InputOf<Op>,
  allowed: readonly Role[],
): Promise<void> {
  for (const role of ['guest', ...ANY_ROLE] as const) {
    const { status } = await (await asRole(t, role)).call(op, request);
    const isAllowed = allowed.includes(role);
    if (isAllowed === (status === 'FORBIDDEN'))
      t.fail(`${op} as ${role}`, isAllowed ? 'a status other than FORBIDDEN' : 'FORBIDDEN', status);
  }
}

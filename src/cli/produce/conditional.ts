// `sidelog produce --unchanged-since`: appends all of the input as one batch, unless one of its keys has changed.
import type { Client } from '../../client/client.ts';
import { excerpt } from '../../text/lines.ts';
import { KEY_CONDITIONS_MAX } from '../../wire/keys.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import { RecordReader } from '../../wire/record.ts';
import { CliError, Exit, type ExitCode, type OptionSpecs, type OptionValues } from '../command.ts';
import { DUE_OPTIONS } from './later.ts';
import { OF_STREAMS, type OncePlan, produceOnce } from './once.ts';

const OPTION = 'unchanged-since';

export const CONDITION_OPTIONS: OptionSpecs = {
  [OPTION]: {
    type: 'string',
    multiple: true,
    hint: '[KEY=]OFFSET',
    help: 'append only if the key has no record at this offset or later (repeatable)',
  },
};

export interface Conditions {
  /** The offset for the keys of the input that have no condition of their own. */
  readonly fallback: number | undefined;
  readonly byKey: ReadonlyMap<string, number>;
}

/** Returns undefined if the option is not given. Throws CliError. */
export function conditionsOption(values: OptionValues): Conditions | undefined {
  if (values[OPTION] === undefined) return undefined;
  const excluded = [...OF_STREAMS, ...Object.keys(DUE_OPTIONS), 'expect', 'idempotency-key'];
  const other = excluded.find((name) => values[name] !== undefined);
  if (other !== undefined) throw new CliError(`--${OPTION} cannot be combined with --${other}`, Exit.usage);
  const offsets = new Map<string | undefined, number>();
  for (const text of values[OPTION] as string[]) {
    const [, key, offset] = /^(?:(.*)=)?(\d{1,15})$/s.exec(text) ?? [];
    if (offset === undefined || offsets.has(key)) {
      const expected = 'expected OFFSET or KEY=OFFSET, once for each key';
      throw new CliError(`--${OPTION}: "${excerpt(text)}" is not accepted; ${expected}`, Exit.usage);
    }
    offsets.set(key, Number(offset));
  }
  const fallback = offsets.get(undefined);
  offsets.delete(undefined);
  return { fallback, byKey: offsets as Map<string, number> };
}

export function produceIfUnchanged(
  client: Client,
  plan: OncePlan,
  conditions: Conditions,
  values: OptionValues,
): Promise<ExitCode> {
  const advice = `with --${OPTION} all of the input is one batch`;
  return produceOnce(client, plan, values, advice, (batch) => ({
    unchangedSince: pairsOf(conditions, batch),
  }));
}

function pairsOf({ fallback, byKey }: Conditions, batch: Buffer): [Buffer, number][] {
  const offsets = new Map<string, number>();
  const reader = new RecordReader().reset(batch, BATCH_HEADER_SIZE, batch.length);
  while (fallback !== undefined && reader.next()) {
    const key = reader.key();
    if (key !== null) offsets.set(key.toString('latin1'), fallback);
  }
  for (const [key, offset] of byKey) offsets.set(Buffer.from(key).toString('latin1'), offset);
  if (offsets.size === 0)
    throw new CliError(`--${OPTION} needs a record that has a key: add --key KEY`, Exit.usage);
  if (offsets.size > KEY_CONDITIONS_MAX) {
    throw new CliError(
      `--${OPTION} takes at most ${KEY_CONDITIONS_MAX} keys, but the input has ${offsets.size}`,
    );
  }
  return [...offsets].map(([key, offset]) => [Buffer.from(key, 'latin1'), offset]);
}

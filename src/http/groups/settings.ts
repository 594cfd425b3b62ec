// The settings of a group in the bodies of PUT and PATCH.
import type { GroupSettingValues, Setting } from '../../wire/groups/group-setting-table.ts';
import { mapGroupSettings } from '../../wire/groups/group-setting-table.ts';
import * as limits from '../../wire/groups/group-settings.ts';
import { NAME_SIZE_MAX } from '../../wire/limits.ts';
import { From } from '../../wire/ops.ts';
import type { NewGroup } from '../../wire/session/logs.ts';
import type { Field } from '../fields.ts';
import { flag, oneOf, text, whole, wholeOrZero } from '../fields.ts';

const OFFSET = whole('An offset.');
const END = oneOf('The first record that the log has, or the next one to come.', ['earliest', 'next']);

const START: Field<Pick<NewGroup, 'from' | 'value'>> = {
  schema: {
    description:
      'Where a new group starts. The default is the oldest unfinished job of a deleted group of this name, or earliest.',
    oneOf: [END.schema, OFFSET.schema],
  },
  expected: '"earliest", "next" or an offset',
  read(given) {
    if (END.read(given) !== undefined) return { from: given === 'next' ? From.NEXT : From.EARLIEST };
    const value = OFFSET.read(given);
    return value === undefined ? undefined : { from: From.OFFSET, value };
  },
};

const LABELS: Field<limits.LabelChanges> = {
  schema: {
    type: 'object',
    propertyNames: { minLength: 1 },
    additionalProperties: { type: ['string', 'null'] },
    description:
      `Notes of your own, at most ${limits.LABELS_MAX} with ${limits.LABELS_SIZE_MAX} bytes together. ` +
      'null removes one, and those that are not named stay.',
  },
  expected: 'an object whose values are strings or null, and whose keys are not empty',
  read(given) {
    if (typeof given !== 'object' || given === null || Array.isArray(given)) return undefined;
    const fits = Object.entries(given).every(
      ([key, value]) => key !== '' && (value === null || typeof value === 'string'),
    );
    return fits ? (given as limits.LabelChanges) : undefined;
  },
};

const LOG_NAME = new RegExp(`^[A-Za-z0-9_-][A-Za-z0-9._-]{0,${NAME_SIZE_MAX - 1}}$`);

function fieldOf(setting: Setting): Field<unknown> {
  const description = `${setting.description} Default: ${setting.default}.`;
  switch (setting.kind) {
    case 'switch':
      return flag(description);
    case 'log':
      return text(description, LOG_NAME, 'the name of a log', String);
    case 'count':
    case 'duration':
      return (setting.allowsZero ? wholeOrZero : whole)(description, setting.min, setting.max);
  }
}

const CHANGEABLE = mapGroupSettings(fieldOf) as {
  [Name in keyof GroupSettingValues]: Field<GroupSettingValues[Name]>;
};

/** The settings that every response shows for a group. */
export const GROUP_SETTINGS = {
  byKey: flag('Records with the same key are worked one at a time, in order. False by default.'),
  ...CHANGEABLE,
};

export const GROUP_FIELDS = { ...GROUP_SETTINGS, labels: LABELS, from: START };
export const CHANGE_FIELDS = { ...CHANGEABLE, labels: LABELS };

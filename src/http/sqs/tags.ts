// The tags of a queue: the labels of its group, except the labels that hold attributes.
import { ALTER_GROUP } from '../../wire/operations/groups.ts';
import type { Call } from '../call.ts';
import { LABELS_SIZE_MAX } from '../../wire/groups/group-settings.ts';
import { invalid, missing, shown } from './errors.ts';
import type { Input } from './input.ts';
import { GROUP, logOf } from './names.ts';
import { getQueue, LABEL_PREFIX } from './queue.ts';

const TAGS_MAX = 50;
const KEY_LENGTH_MAX = 128;
const VALUE_LENGTH_MAX = 256;
/** The remaining label space is reserved for attributes, so that they can always be set. */
const TAGS_SIZE_MAX = LABELS_SIZE_MAX - 256;

type Tags = Readonly<Record<string, string>>;

/** Throws SqsError. */
export function parseTags(input: Input, parameter: string): Tags {
  const tags = input.textMap(parameter);
  for (const [key, value] of tags) {
    checkKey(key);
    if (value.length > VALUE_LENGTH_MAX || !value.isWellFormed()) {
      throw invalid(`Tag values must be text of at most ${VALUE_LENGTH_MAX} characters.`);
    }
  }
  return Object.fromEntries(tags);
}

function checkKey(key: string): void {
  if (key === '' || key.length > KEY_LENGTH_MAX || !key.isWellFormed()) throw wrongKeyLength();
  if (key.toLowerCase().startsWith(LABEL_PREFIX)) {
    throw invalid(`The tag key ${shown(key)} has the reserved prefix ${LABEL_PREFIX}`);
  }
}

function wrongKeyLength(): Error {
  return invalid(`Tag keys must be between 1 and ${KEY_LENGTH_MAX} characters in length.`);
}

/** Throws SqsError if the tags among these labels exceed a queue's limits on count or size. */
export function checkLabels(queue: string, labels: Tags): void {
  const tags = tagsIn(labels);
  if (tags.length > TAGS_MAX) throw invalid(`Too many tags added for queue ${queue}.`);
  const size = tags.reduce((sum, [key, value]) => sum + Buffer.byteLength(key + value), 0);
  if (size > TAGS_SIZE_MAX) {
    throw invalid(`The tags of a queue have at most ${TAGS_SIZE_MAX} bytes together, not ${size}.`);
  }
}

function tagsIn(labels: Tags): [string, string][] {
  return Object.entries(labels).filter(([key]) => !key.startsWith(LABEL_PREFIX));
}

export async function tagQueue(call: Call, input: Input): Promise<object> {
  const { ref, config } = await getQueue(call, logOf(input));
  const labels = parseTags(input, 'Tags');
  if (Object.keys(labels).length === 0) throw missing('Tags');
  checkLabels(ref.log, { ...config.labels, ...labels });
  await call.logs.invoke(ALTER_GROUP, { ...ref, group: GROUP, changes: { labels } });
  return {};
}

export async function untagQueue(call: Call, input: Input): Promise<object> {
  const { ref, config } = await getQueue(call, logOf(input));
  const keys = input.texts('TagKeys');
  if (keys.length === 0) throw wrongKeyLength();
  for (const key of keys) checkKey(key);
  const removals = keys.filter((key) => Object.hasOwn(config.labels, key)).map((key) => [key, null]);
  await call.logs.invoke(ALTER_GROUP, {
    ...ref,
    group: GROUP,
    changes: { labels: Object.fromEntries(removals) },
  });
  return {};
}

export async function listQueueTags(call: Call, input: Input): Promise<object> {
  const tags = tagsIn((await getQueue(call, logOf(input))).config.labels);
  return tags.length === 0 ? {} : { Tags: Object.fromEntries(tags) };
}

// A group's offsets are the positions with the group's name. A name that a position cannot have is escaped:
// `shop::consumer` becomes `kafka--shop_3a_3aconsumer`.
import { isNameText } from '../../wire/layout.ts';
import { KafkaCode, KafkaRefusal } from '../../kafka-wire/errors.ts';

const PREFIX = 'kafka--';

/** Returns null if the group's name is empty or too long. */
export function findPositionName(group: string): string | null {
  if (isNameText(group)) return group;
  const escaped = Buffer.from(group)
    .toString('latin1')
    .replace(/[^A-Za-z0-9.-]/g, (byte) => `_${byte.charCodeAt(0).toString(16).padStart(2, '0')}`);
  return group !== '' && isNameText(PREFIX + escaped) ? PREFIX + escaped : null;
}

/** @throws KafkaError if the group's name is empty or too long */
export function positionNameOf(group: string): string {
  const name = findPositionName(group);
  if (name !== null) return name;
  const message =
    'group.id must have 1 to 200 bytes after escaping: shorten it, or use only letters, digits, "." and "-"';
  throw new KafkaRefusal(KafkaCode.INVALID_GROUP_ID, message);
}

/** The inverse of `positionNameOf`. A position that only looks escaped keeps its name. */
export function groupNameOf(position: string): string {
  if (!position.startsWith(PREFIX)) return position;
  const bytes = position
    .slice(PREFIX.length)
    .replace(/_([0-9a-f]{2})/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  const group = Buffer.from(bytes, 'latin1').toString();
  return findPositionName(group) === position ? group : position;
}

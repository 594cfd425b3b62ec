// Finds the forwards, pushes and groups that cover only some partitions of a topic, usually because it has grown.
import { countingHeadOf } from '../node/topics.ts';
import { parsePartitionName, partitionNames } from '../wire/partitions.ts';
import type { Warning } from './report.ts';
import type { SidecarFacts } from './status.ts';

const NAMES_SHOWN = 3;

interface Reader {
  readonly log: string;
  /** The readers of a topic's partitions belong together if they have the same label. */
  readonly label: string;
  remedy(topic: string): string;
  /** Whether this node would know of such a reader on another log. */
  isKnown?(log: string): boolean;
}

export const PARTIAL_COVERAGE: Warning = {
  phrases: ['covers only some partitions of'],
  explanation: 'A forward, push or group does not get the records of the other partitions. Add it to them.',
  notes(facts) {
    const families = new Map<string, { reader: Reader; topic: string; missing: Set<string> }>();
    const { directory } = facts.node;
    for (const reader of readersOf(facts)) {
      const place = directory.find(reader.log);
      const head = place && countingHeadOf(directory, place.log);
      if (head === null) continue;
      const key = `${head.name} ${reader.label}`;
      if (!families.has(key)) {
        const logs = partitionNames(head.name, head.settings.partitionCount!);
        const missing = new Set(logs.filter((log) => reader.isKnown?.(log) ?? true));
        families.set(key, { reader, topic: head.name, missing });
      }
      families.get(key)!.missing.delete(reader.log);
    }
    return [...families.values()].flatMap(({ reader, topic, missing }) => {
      if (missing.size === 0) return [];
      const more = missing.size > NAMES_SHOWN ? ` and ${missing.size - NAMES_SHOWN} more` : '';
      const names = [...missing].slice(0, NAMES_SHOWN).join(', ') + more;
      return `${reader.label} covers only some partitions of ${topic}, and lacks ${names}: ${reader.remedy(topic)}`;
    });
  },
};

function* readersOf({ work, pushes }: SidecarFacts): Generator<Reader> {
  const forwards = work.forwards.configured;
  // The label names a forward instead of its target, which `--http-open` hides.
  const firstNames = new Map<string, string>();
  for (const { name, log, target } of forwards) {
    const key = `${parsePartitionName(log)?.topic} ${target.replace(/^(local:|\w+:\/\/[^/]*).*/, '$1')}`;
    if (!firstNames.has(key)) firstNames.set(key, name);
    yield {
      log,
      label: `the target of the forward ${firstNames.get(key)}`,
      remedy: () => 'add a --forward for each',
    };
  }
  for (const { log, group } of pushes)
    yield { log, label: `the push ${group}`, remedy: () => 'add a --push for each' };
  const groups = work.groups.names();
  for (const [log, names] of groups) {
    for (const group of names) {
      const remedy = (topic: string): string =>
        `run "sidelog group create ${topic} ${group}" with its settings`;
      yield { log, label: `the group ${group}`, remedy, isKnown: (other) => groups.has(other) };
    }
  }
}

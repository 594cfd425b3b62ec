// Bugs in creating, changing and deleting groups.
import { mutantsIn } from '../marked.ts';

export const settingMutants = [
  ...mutantsIn('src/features/groups/create.ts', [
    {
      name: 'group-any-durability',
      bug: 'a group is created on a log that does not sync',
      at: '«replica.descriptor.settings.durability !== Durability.FSYNC»',
      code: 'false',
    },
    {
      name: 'group-by-key-not-compared',
      bug: 'BY_KEY is not compared with that of an existing group',
      at: '«settings[key] === config.settings[key]»',
      code: "key === 'byKey' || settings[key] === config.settings[key]",
    },
    {
      name: 'group-starts-at-other-group',
      bug: 'a new group skips the records that the other groups have finished',
      at: '«Math.max(logStart, start)»',
      code: 'Math.max(logStart, start, replica.modules.view(GROUPS).lowestOffset)',
    },
    {
      name: 'group-start-time-exclusive',
      bug: 'a group skips the batch that has exactly its start time',
      at: 'findTime(replica, «asked.value»)',
      code: 'asked.value + 1',
    },
    {
      name: 'group-original-settings-forgotten',
      bug: 'the original settings of a changed group get GROUP_EXISTS',
      at:
        '«isAskedFor(creation, original.config, original.resultsMs, original.fairness) || ' +
        'isAskedFor(creation, existing.firstConfig, existing.firstResultsMs, existing.firstFairness)»',
      code: 'false',
    },
    {
      name: 'group-current-settings-refused',
      bug: 'the current settings of a changed group get GROUP_EXISTS',
      at: 'isAskedFor(creation, «existing.config»,',
      code: 'existing.firstConfig',
    },
    {
      name: 'group-pause-compared',
      bug: 'paused is compared with that of an existing group',
      at: "«key !== 'paused'»",
      code: 'true',
    },
    {
      name: 'group-initial-backlog-from-zero',
      bug: 'the backlog of a new group ignores its start',
      at: '«nextOffset - group.next»',
      code: 'nextOffset',
    },
    {
      name: 'group-initial-backlog-unrequested',
      bug: 'CREATE_GROUP always returns the TLV backlog',
      at: '«request.fields.wantsBacklog»',
      code: 'true',
    },
  ]),
  ...mutantsIn('src/wire/groups/group-settings.ts', [
    {
      name: 'group-delay-not-lowered',
      bug: 'a low max_delay_ms does not lower delay_ms',
      at: '«changes.maxDelayMs ?? Infinity»',
      code: 'Infinity',
    },
    {
      name: 'group-max-delay-not-raised',
      bug: 'a high delay_ms does not raise max_delay_ms',
      at: '«Math.max(former.maxDelayMs, delayMs)»',
      code: 'former.maxDelayMs',
    },
    {
      name: 'group-alter-ignores-zero',
      bug: 'a setting of 0 counts as omitted',
      at: '«changes[key] ?? before.controls[key]»',
      code: 'changes[key] || before.controls[key]',
    },
    {
      name: 'group-alter-resets-others',
      bug: 'ALTER_GROUP resets omitted settings',
      at: '«changes[key] ?? before.controls[key]»',
      code: 'changes[key] ?? DEFAULT_CONTROLS[key]',
    },
    {
      name: 'group-labels-replaced',
      bug: 'ALTER_GROUP replaces all labels',
      at: '«{ ...before, ...changes }»',
      code: 'changes',
    },
    {
      name: 'group-empty-label-removed',
      bug: 'an empty value removes a label',
      at: '«pair[1] !== null»',
      code: 'Boolean(pair[1])',
    },
    {
      name: 'group-labels-uncounted',
      bug: 'a group can have 101 labels',
      at: '«kept.length > LABELS_MAX»',
      code: 'false',
    },
    {
      name: 'group-label-size-in-characters',
      bug: 'the size of labels is counted in characters',
      at: '«Buffer.byteLength(key + value)»',
      code: '(key + value).length',
    },
  ]),
  ...mutantsIn('src/features/groups/requests.ts', [
    {
      name: 'group-consumer-manages',
      bug: 'consume is enough to manage a group',
      at: '«»this.groups = groups;',
      code: "if (this.permission === 'manage') this.permission = 'consume'",
    },
    {
      name: 'group-anyone-works',
      bug: 'any permission is enough to claim and settle',
      at: '«»this.groups = groups;',
      code: "if (this.permission === 'consume') this.permission = 'describe'",
    },
    {
      name: 'group-content-for-anyone',
      bug: 'keys and errors are shown without consume',
      at: '«»this.groups = groups;',
      code: 'this.mayRead = () => true',
    },
  ]),
  ...mutantsIn('src/features/groups/alter.ts', [
    {
      name: 'group-alter-resets-attempts',
      bug: 'ALTER_GROUP resets the attempts of open jobs',
      at: '«»schedule.alter(config);',
      code: 'for (const row of group.rows()) row.attempts = Math.min(row.attempts, 1)',
    },
  ]),
  ...mutantsIn('src/features/groups/handlers.ts', [
    {
      name: 'group-delete-removes-letters',
      bug: 'DELETE_GROUP deletes the dead-letter log',
      at: '«»log.forget(group);',
      code: 'void service.open(request.client.session.identity).delete({ log: group.dispatcher.group.settings.deadLog })',
    },
  ]),
];

// ListGroups, DescribeGroups and DeleteGroups. Every position counts as a group, whichever protocol has stored it.
import { NONE } from '../../wire/limits.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { encodeAssignment, encodeSubscription, PROTOCOL_TYPE } from '../groups/consumer-protocol.ts';
import { type SurveyedGroup, surveyGroups } from '../groups/survey.ts';
import { KafkaCode, KafkaError } from '../protocol/errors.ts';
import {
  array,
  authorizedOperations,
  boolean,
  bytes,
  int16,
  preset,
  since,
  string,
  struct,
  throttleTime,
  type ValueOf,
} from '../protocol/schema.ts';
import { kafkaApi, mapLimited } from './api.ts';
import { GROUP_BUSY, instanceId } from './membership.ts';
import { commitWithoutMember } from './offsets.ts';

/** The strategy that is shown for a group whose members are all on other nodes. It has no effect on one partition. */
const USUAL_PROTOCOL = 'range';

export const LIST_GROUPS = kafkaApi({
  key: 16,
  name: 'ListGroups',
  versions: [0, 2],
  request: struct({}),
  response: struct({
    throttleTime: since(1, throttleTime),
    error: int16,
    groups: array(struct({ name: string, protocolType: preset(string, PROTOCOL_TYPE) })),
  }),
  isListing: true,
  async serve({ caller }) {
    try {
      const names = [...(await surveyGroups(caller, null)).keys()].sort();
      return { error: KafkaCode.NONE, groups: names.map((name) => ({ name })) };
    } catch (error) {
      return { error: caller.report(error, GROUP_BUSY).code, groups: [] };
    }
  },
});

const describedGroup = struct({
  error: int16,
  name: string,
  state: string,
  protocolType: string,
  protocol: string,
  members: array(
    struct({
      memberId: string,
      instanceId: since(4, instanceId),
      clientId: string,
      clientHost: string,
      metadata: bytes,
      assignment: bytes,
    }),
  ),
  operations: since(3, authorizedOperations),
});

export const DESCRIBE_GROUPS = kafkaApi({
  key: 15,
  name: 'DescribeGroups',
  versions: [0, 4],
  request: struct({ names: array(string), includeOperations: since(3, preset(boolean, false)) }),
  response: struct({ throttleTime: since(1, throttleTime), groups: array(describedGroup) }),
  isListing: true,
  async serve({ caller }, request) {
    const names = [...new Set(request.names)];
    try {
      const groups = await surveyGroups(caller, names);
      return { groups: names.map((name) => describe(name, groups.get(name))) };
    } catch (error) {
      const { code } = caller.report(error, GROUP_BUSY);
      return { groups: names.map((name) => ({ ...describe(name, undefined), error: code })) };
    }
  },
});

export const DELETE_GROUPS = kafkaApi({
  key: 42,
  name: 'DeleteGroups',
  versions: [0, 1],
  request: struct({ names: array(string) }),
  response: struct({ throttleTime, results: array(struct({ name: string, error: int16 })) }),
  async serve({ caller }, { names }) {
    let survey: ReturnType<typeof surveyGroups> | undefined;
    const results = await mapLimited(caller, names, async (name) => {
      try {
        survey ??= surveyGroups(caller, names);
        await deleteGroup(caller, name, (await survey).get(name));
        return { name, error: KafkaCode.NONE };
      } catch (error) {
        return { name, error: caller.report(error, GROUP_BUSY).code };
      }
    });
    return { results };
  },
});

function describe(name: string, group: SurveyedGroup | undefined): ValueOf<typeof describedGroup> {
  const empty = { error: KafkaCode.NONE, name, protocol: '', members: [] };
  if (group === undefined) return { ...empty, state: 'Dead', protocolType: '' };
  if (group.members.size === 0) return { ...empty, state: 'Empty', protocolType: PROTOCOL_TYPE };
  const members = [...group.members.values()].map(({ logs, ...member }) => {
    return { ...member, metadata: encodeSubscription(logs), assignment: encodeAssignment(logs) };
  });
  return {
    ...empty,
    state: 'Stable',
    protocolType: PROTOCOL_TYPE,
    protocol: group.protocol ?? USUAL_PROTOCOL,
    members,
  };
}

async function deleteGroup(
  caller: KafkaCaller,
  name: string,
  group: SurveyedGroup | undefined,
): Promise<void> {
  if (group === undefined) throw new KafkaError(KafkaCode.GROUP_ID_NOT_FOUND);
  if (group.members.size > 0) throw new KafkaError(KafkaCode.NON_EMPTY_GROUP);
  await mapLimited(caller, group.logs, (log) =>
    commitWithoutMember(caller, name, log, NONE, KafkaCode.NON_EMPTY_GROUP),
  );
}

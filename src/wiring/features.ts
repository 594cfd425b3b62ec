// Attaches the features that every node has and that are layered above `serve/`. Each feature adds its ops to
// the service and its leader tasks to the node. The sidecar, the simulator and the tests all use this entry
// point.
import { CompactionService } from '../features/compaction/service.ts';
import { CronService } from '../features/cron/service.ts';
import type { Alarm } from '../features/cron/stats.ts';
import { GroupService } from '../features/groups/service.ts';
import { KeyIndexService } from '../features/key-index/service.ts';
import { KeyStreamService } from '../features/key-streams/service.ts';
import { READER_HANDLERS } from '../features/mirrors/readers/handlers.ts';
import { addKafkaOnDemand } from '../kafka/service.ts';
import { LossWatch } from '../node/loss-watch.ts';
import type { Node } from '../node/node.ts';
import { SenderWatch } from '../node/sender-watch.ts';
import { SoftPositionWatch } from '../node/soft-position-watch.ts';
import { ScheduleService } from '../features/schedules/service.ts';
import { HANDOFF_HANDLERS } from '../serve/handoffs.ts';
import { MIRROR_HANDLERS } from '../serve/mirrors.ts';
import { SENDER_HANDLERS } from '../serve/senders.ts';
import type { NodeService } from '../serve/service.ts';
import { SOFT_POSITION_HANDLERS } from '../serve/soft-positions.ts';

export interface Features {
  readonly compaction: CompactionService;
  readonly cron: CronService;
  readonly groups: GroupService;
  readonly keyIndex: KeyIndexService;
  readonly keyStreams: KeyStreamService;
  readonly losses: LossWatch;
  readonly schedules: ScheduleService;
  readonly senders: SenderWatch;
  readonly softPositions: SoftPositionWatch;
}

/** Must be called before the node's first tick. Without `alarm`, due records wait for the next tick. */
export function attachFeatures(node: Node, service: NodeService, alarm: Alarm | null = null): Features {
  service.addHandlers(SENDER_HANDLERS);
  service.addHandlers(HANDOFF_HANDLERS);
  service.addHandlers(MIRROR_HANDLERS);
  service.addHandlers(READER_HANDLERS);
  service.addHandlers(SOFT_POSITION_HANDLERS);
  addKafkaOnDemand(service);
  const senders = new SenderWatch(node);
  const softPositions = new SoftPositionWatch(node);
  const losses = new LossWatch(node);
  const groups = new GroupService(service, node);
  const keyIndex = new KeyIndexService(service, node);
  const keyStreams = new KeyStreamService(service, keyIndex);
  const schedules = new ScheduleService(service, node);
  const compaction = new CompactionService(service, node, keyIndex, schedules);
  const cron = new CronService(service, node);
  schedules.alarm = alarm;
  cron.alarm = alarm;
  return { senders, softPositions, losses, groups, keyIndex, keyStreams, compaction, schedules, cron };
}

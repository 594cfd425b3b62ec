// The features that every node has and that lie above `serve/`. Each adds its ops to the service, and its work
// on leaders to the node. The sidecar, the simulator and the tests all begin here.
import { GroupService } from '../groups/service.ts';
import type { Node } from '../node/node.ts';
import { ScheduleService } from '../schedule/service.ts';
import type { NodeService } from '../serve/service.ts';

export interface Features {
  readonly groups: GroupService;
  readonly schedules: ScheduleService;
}

/** Before the node ticks. */
export function attachFeatures(node: Node, service: NodeService): Features {
  return {
    groups: new GroupService(service, node),
    schedules: new ScheduleService(service, node),
  };
}

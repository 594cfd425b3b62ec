// Handles SOFT_POSITION on a log's leader.
import { requireWritable } from '../replica/admission.ts';
import { RoomFor } from '../replica/context.ts';
import { markMirrorPosition } from '../replica/modules/mirror-positions.ts';
import { SOFT_POSITIONS } from '../replica/modules/soft-positions.ts';
import { deleteSoftPosition, putSoftPosition } from '../replica/soft-positions/changes.ts';
import { NAME_SIZE_MAX } from '../wire/limits.ts';
import { SOFT_POSITION, SoftAction } from '../wire/operations/soft-positions.ts';
import { handler } from './request.ts';
import type { Handlers } from './service.ts';

export const SOFT_POSITION_HANDLERS: Handlers = handler(
  SOFT_POSITION,
  async (request, replica, deadlineMs) => {
    const { name, reader, action, offset } = request.fields;
    requireWritable(replica);
    const table = replica.modules.view(SOFT_POSITIONS);
    const former = table.get(name);
    if (action === SoftAction.MARK) {
      if (replica.context.space.admits(RoomFor.SMALL_STATE, NAME_SIZE_MAX)) markMirrorPosition(replica, name);
    } else if (action !== SoftAction.DELETE)
      putSoftPosition(replica, name, reader, action === SoftAction.MOVE ? offset : undefined);
    else if (former !== undefined) deleteSoftPosition(replica, former);
    const exists = table.get(name) !== undefined;
    // The leader may have relied on a position that has no entry yet.
    replica.writes.flushPositions();
    await replica.modules.committed(deadlineMs);
    return { exists };
  },
);

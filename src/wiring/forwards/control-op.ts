// Serves FORWARD_CONTROL on the node that received the request. Permission checks and routing to a log's
// leader happen behind ForwardControl.
import type { ForwardControl } from '../../features/forwards/control.ts';
import type { Client } from '../../serve/client.ts';
import type { Handlers } from '../../serve/service.ts';
import { ServiceTask } from '../../serve/tasks.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import {
  FORWARD_WAIT_MS_MAX,
  ForwardAction,
  type ForwardControlRequest,
} from '../../wire/forwards/forward-control.ts';
import { isNameRange } from '../../wire/layout.ts';
import { NONE } from '../../wire/limits.ts';
import { FORWARD_CONTROL } from '../../wire/operations/forwards.ts';
import { Op } from '../../wire/ops.ts';

/**
 * Maximum concurrent requests per connection. Each request may query other nodes and have a large response.
 */
const OPEN_MAX = 32;

export function controlHandlers(control: ForwardControl): Handlers {
  const open = new WeakMap<Client, number>();
  return {
    [Op.FORWARD_CONTROL](service, client, id, payload) {
      const request = FORWARD_CONTROL.request.read(payload);
      const count = open.get(client) ?? 0;
      if (count >= OPEN_MAX) return client.fail(id, Op.FORWARD_CONTROL, ErrorCode.OVERLOADED);
      open.set(client, count + 1);
      const task = new ServiceTask(client, Op.FORWARD_CONTROL, id, service.deadline(), null);
      client.deadlines.add(task);
      const answer = (result: unknown): void => {
        const json = Buffer.from(JSON.stringify(result ?? null));
        const { session } = client;
        task.succeed(() => session.reply(id, task.op, (w) => FORWARD_CONTROL.response.write(w, { json })));
      };
      const refuse = (error: unknown): void => {
        if (!(error instanceof ProtocolError)) throw error;
        task.refuse(error);
      };
      void carryOut(control, client, request)
        .finally(() => open.set(client, open.get(client)! - 1))
        .then(answer, refuse);
    },
  };
}

async function carryOut(
  control: ForwardControl,
  { session }: Client,
  { action, forward, offset: given, timeoutMs, letters, limit, before }: ForwardControlRequest,
): Promise<unknown> {
  const { identity } = session;
  if (action === ForwardAction.LIST) return control.list(identity);
  const bytes = Buffer.from(forward);
  if (!isNameRange(bytes, 0, bytes.length)) throw invalid('forward');
  const offset = given === NONE ? undefined : given;
  switch (action) {
    case ForwardAction.STATUS:
      return control.status(identity, forward);
    case ForwardAction.WAIT:
      return control.wait(identity, forward, {
        timeoutMs: Math.min(timeoutMs, FORWARD_WAIT_MS_MAX),
        until: offset,
        isAbandoned: () => session.draining,
      });
    case ForwardAction.SKIP:
    case ForwardAction.DISCARD:
      return control.skip(identity, forward, { discard: action === ForwardAction.DISCARD, offset });
    case ForwardAction.DISMISS:
      return control.dismiss(identity, forward);
    case ForwardAction.NEW_ORIGIN:
      return control.newOrigin(identity, forward);
    case ForwardAction.MOVE_TO_OFFSET:
      if (offset === undefined) throw invalid('offset');
      return control.move(identity, forward, offset);
    case ForwardAction.MOVE_TO_EARLIEST:
      return control.move(identity, forward, 'earliest');
    case ForwardAction.MOVE_TO_NEXT:
      return control.move(identity, forward, 'next');
    case ForwardAction.FORGET:
      return control.forget(identity, forward);
    case ForwardAction.LIST_DEAD:
      return control.deadLetters(identity, forward, offset ?? 0, limit);
    case ForwardAction.RETRY_DEAD:
      return control.retryDead(identity, forward, { letters, limit });
    case ForwardAction.DISCARD_DEAD:
      return control.discardDead(identity, forward, letters ?? []);
    case ForwardAction.DISCARD_ALL_DEAD:
      return control.discardDead(identity, forward, 'all', before);
    default:
      throw invalid('action');
  }
}

function invalid(field: string): ProtocolError {
  return new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field });
}

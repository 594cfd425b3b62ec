// Registers the coordinator on a node: the handler of its op, its leader task and its memory.
import type { LeaderService } from '../../node/leader-work.ts';
import { requireWritable } from '../../replica/admission.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { handler, type RequestFor } from '../../serve/request.ts';
import type { NodeService } from '../../serve/service.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { KAFKA_GROUPS_LOG } from '../../wire/hidden-logs.ts';
import type { ResponseOf } from '../../wire/operation.ts';
import { CallOutcome, KAFKA_COORDINATE } from '../leader/operations.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import { encodeMessage, NO_BYTES, type Schema } from '../../kafka-wire/schema.ts';
import { MEMORY_PER_RECORD_BYTE } from './context.ts';
import { CALLS, type Call, type CallName, decodeMessage } from './messages.ts';
import { CoordinatorTask } from './task.ts';

export class CoordinatorService implements LeaderService<CoordinatorTask> {
  readonly #service: NodeService;
  #latest: CoordinatorTask | null = null;

  constructor(service: NodeService) {
    this.#service = service;
    service.parts.leaderWork.add(this);
    service.parts.context.memoryBudget.addHolder('kafka', this);
    service.addHandlers(handler(KAFKA_COORDINATE, (request, replica) => this.#call(request, replica)));
  }

  /** The memory of the groups that this node coordinates. */
  get bytes(): number {
    return (this.#latest?.coordinator.totalSize ?? 0) * MEMORY_PER_RECORD_BYTE;
  }

  get memberCount(): number {
    return this.#latest?.coordinator.memberCount ?? 0;
  }

  start(replica: LogReplica): CoordinatorTask | null {
    if (replica.name !== KAFKA_GROUPS_LOG) return null;
    const task = new CoordinatorTask(this.#service, replica, () => {
      if (this.#latest === task) this.#latest = null;
    });
    this.#latest = task;
    return task;
  }

  async #call(
    { fields }: RequestFor<typeof KAFKA_COORDINATE>,
    replica: LogReplica,
  ): Promise<ResponseOf<typeof KAFKA_COORDINATE>> {
    requireWritable(replica);
    const { directory, leaderWork } = this.#service.parts;
    const slot = directory.find(KAFKA_GROUPS_LOG)?.here ?? null;
    const task = slot?.replica === replica ? leaderWork.taskOf(this, slot) : null;
    if (task === null) throw new ProtocolError(ErrorCode.NOT_LEADER);
    if (!Object.hasOwn(CALLS, fields.call)) throw new ProtocolError(ErrorCode.UNKNOWN_OP);
    const name = fields.call as CallName;
    const schemas: Record<'request' | 'response', Schema<unknown>> = CALLS[name];
    const empty = { code: KafkaCode.NONE, message: '', body: NO_BYTES };
    try {
      const response = await task.call(fields, {
        name,
        request: decodeMessage(schemas.request, fields.body),
      } as Call);
      if (response === null) return { ...empty, outcome: CallOutcome.WAITING };
      return { ...empty, outcome: CallOutcome.DONE, body: encodeMessage(schemas.response, response) };
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      const outcome = error instanceof KafkaRefusal ? CallOutcome.REFUSED : CallOutcome.FAILED;
      return { ...empty, outcome, code: error.code, message: error.message };
    }
  }
}

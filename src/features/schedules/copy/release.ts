// Ends the copy of a schedule log once its target is no longer a mirror. A promoted target's first request does that, but
// there may be none, and a deleted target sends none. The log's leader task then delivers its records, or deletes the log.
import { requireWritable } from '../../../replica/admission.ts';
import { MIRROR, roleOf } from '../../../replica/modules/mirror.ts';
import { SCHEDULE } from '../../../replica/modules/schedules/schedule.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import type { NodeService } from '../../../serve/service.ts';
import { ErrorCode, hasCode, ignoreError, ProtocolError } from '../../../wire/errors.ts';
import { MIRROR_ROLE, MirrorRole } from '../../../wire/operations/mirrors.ts';
import { seriesOf, targetOf } from '../../../wire/schedules/schedule-log.ts';
import type { EnterRequest, EnterResponse } from '../messages.ts';

const ASK_EVERY_MS = 2_000;

export function isCopy({ overlay }: LogReplica): boolean {
  return roleOf(overlay.modules) === MirrorRole.MIRROR;
}

/** @throws ProtocolError unless the log accepts writes */
export function endCopy(replica: LogReplica): void {
  requireWritable(replica);
  replica.modules.stage(MIRROR, { ...replica.modules.view(MIRROR).current!, role: MirrorRole.PROMOTED });
}

export class CopyRelease {
  readonly #service: NodeService;
  readonly #replica: LogReplica;
  readonly #enter: (request: EnterRequest) => Promise<EnterResponse>;
  #askAtMs = 0;

  constructor(
    service: NodeService,
    replica: LogReplica,
    enter: (request: EnterRequest) => Promise<EnterResponse>,
  ) {
    this.#service = service;
    this.#replica = replica;
    this.#enter = enter;
  }

  tick(nowMs: number): void {
    if (nowMs < this.#askAtMs || this.#isTargetKnownAsMirror()) return;
    this.#askAtMs = Infinity;
    void this.#releaseUnlessMirrored()
      .catch(ignoreError([ProtocolError]))
      .finally(() => {
        this.#askAtMs = this.#service.clockMs + ASK_EVERY_MS;
      });
  }

  /** The two logs share their nodes, so the usual answer needs no request. */
  #isTargetKnownAsMirror(): boolean {
    const { name } = this.#replica;
    const modules = this.#service.parts.directory.find(targetOf(name))?.here?.replica?.state.modules;
    return (
      modules !== undefined &&
      roleOf(modules) === MirrorRole.MIRROR &&
      modules.of(SCHEDULE).series === seriesOf(name)
    );
  }

  async #releaseUnlessMirrored(): Promise<void> {
    const replica = this.#replica;
    const { term } = replica.group;
    if (!(await this.#isMirrored()) && replica.group.term === term) endCopy(replica);
  }

  async #isMirrored(): Promise<boolean> {
    const { name } = this.#replica;
    const log = targetOf(name);
    const none = { next: 0, check: 0 };
    try {
      await this.#enter({
        log,
        series: seriesOf(name),
        isQuestion: true,
        expected: none,
        next: none,
        batch: Buffer.alloc(0),
      });
      const { role } = await this.#service.asServer((logs) => logs.invoke(MIRROR_ROLE, { log, promotes: 0 }));
      return role === MirrorRole.MIRROR;
    } catch (error) {
      if (hasCode(error, ErrorCode.LOG_NOT_FOUND)) return false;
      throw error;
    }
  }
}

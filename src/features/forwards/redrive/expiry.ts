// Connects a forward to the expiry of its handled dead letters.
import { FORWARDS } from '../../../replica/modules/forwards/forwards.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { defaultDeadLetterLog } from '../../../wire/dead-letter.ts';
import type { Logs } from '../../../wire/session/logs.ts';
import { type HandledLetters, LetterExpiry } from '../../dead-letters/expiry.ts';
import type { ForwardPosition } from '../position.ts';
import type { ForwardSettings } from '../settings.ts';
import { LetterLog } from './letter-log.ts';
import { isClosed } from './state.ts';

export function letterExpiryOf(
  { name, deadLetterLog }: ForwardSettings,
  replica: LogReplica,
  logs: Logs,
  position: ForwardPosition,
): LetterExpiry {
  const revision = (): string | null => {
    if (deadLetterLog !== defaultDeadLetterLog(name) || replica.condition.writes !== 0) return null;
    const state = replica.modules.view(FORWARDS).redriveOf(name);
    return state.settled + state.replacements === 0 ? null : String(state.revision);
  };
  const open = async (): Promise<HandledLetters | null> => {
    await position.confirm();
    const log = await LetterLog.open(logs, deadLetterLog, position.redrive.deadLog);
    if (log === null) return null;
    const owner = { ...position.owner, state: log.adopt(position.redrive) };
    const handledAt: HandledLetters['handledAt'] = async (offset) => {
      const letter = await log.letterAt(offset, owner);
      if (letter === null) return log.stubAt(offset, name);
      if (!isClosed(owner.state, letter)) return null;
      return { offset: letter.record.offset, diedAt: letter.deadAt };
    };
    const ref = { log: deadLetterLog, logUid: Buffer.from(log.logUid, 'hex') };
    return { ref, start: log.start, end: log.end, handledAt };
  };
  const source = { log: replica.name, kind: 'forward', name } as const;
  return new LetterExpiry(source, { logs, replica, revision, open, committed: () => position.confirm() });
}

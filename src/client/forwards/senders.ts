// `client.senders`: lists the senders that write to a log through origin cursors, such as forwards, and when
// each last sent.
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import { SENDERS } from '../../wire/operations/origins.ts';
import type { Sender, SenderPage, SendersRequest } from '../../wire/forwards/senders.ts';
import { pageOf, SenderAction } from '../../wire/forwards/senders.ts';
import { type ClientContext, uidFor } from '../call.ts';
import { invoke } from '../invoke.ts';
import { checkName } from '../options.ts';
import { checkOrigin } from './origins.ts';

const TOO_OLD = 'this server keeps no list of senders: upgrade it, then run "sidelog upgrade finalize"';

/** Reports the senders that forward records to a log. Available as `client.senders`. */
export class Senders {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** Lists the senders, sorted by origin. Requires `consume` on the log. */
  async list(log: string): Promise<Sender[]> {
    const senders: Sender[] = [];
    for (let after: string | null = ''; after !== null;) {
      const page: SenderPage = await this.#ask(SenderAction.LIST, log, after);
      senders.push(...page.senders);
      after = page.next;
    }
    return senders;
  }

  /**
   * Removes a sender from the list until it sends again. Its cursor is kept. Returns false if it was not
   * listed. Requires `admin` on the log.
   */
  async forget(log: string, origin: string): Promise<boolean> {
    return (await this.#ask(SenderAction.FORGET, log, checkOrigin(origin))).senders.length > 0;
  }

  async #ask(action: SendersRequest['action'], log: string, origin: string): Promise<SenderPage> {
    const context = this.#context;
    const request = { log: checkName('log', log), logUid: uidFor(context, log, undefined), action, origin };
    try {
      return pageOf(await invoke(context, SENDERS, request));
    } catch (error) {
      if (!hasCode(error, ErrorCode.UNKNOWN_OP)) throw error;
      throw new ProtocolError(ErrorCode.UNSUPPORTED_FEATURE, { message: TOO_OLD });
    }
  }
}

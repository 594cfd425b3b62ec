// `client.senders`: who feeds a log through origin cursors, as forwards do, and when each sent last.
import { ErrorCode, hasCode, ProtocolError } from '../wire/errors.ts';
import { Op } from '../wire/ops.ts';
import type { Sender, SenderPage, SendersRequest } from '../wire/senders.ts';
import { pageOf, SenderAction, sendersRequest, sendersResponse } from '../wire/senders.ts';
import { type ClientContext, exchange, uidFor } from './call.ts';
import { checkName } from './options.ts';
import { checkOrigin } from './origins.ts';

const TOO_OLD = 'this server keeps no list of senders: upgrade it, then run "sidelog cluster upgrade"';

export class Senders {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** By origin. Needs the permission to consume the log. */
  async list(log: string): Promise<Sender[]> {
    const senders: Sender[] = [];
    for (let after: string | null = ''; after !== null; ) {
      const page: SenderPage = await this.#ask(SenderAction.LIST, log, after);
      senders.push(...page.senders);
      after = page.next;
    }
    return senders;
  }

  /**
   * Takes a sender off the list until it sends again; false if it was not on it. Its cursor stays. Needs admin on
   * the log.
   */
  async forget(log: string, origin: string): Promise<boolean> {
    return (await this.#ask(SenderAction.FORGET, log, checkOrigin(origin))).senders.length > 0;
  }

  async #ask(action: SendersRequest['action'], log: string, origin: string): Promise<SenderPage> {
    const context = this.#context;
    const request = { log: checkName('log', log), logUid: uidFor(context, log, undefined), action, origin };
    const retry = action === SenderAction.LIST ? 'always' : 'certain';
    const how = { op: Op.SENDERS, request: sendersRequest, answer: sendersResponse, retry } as const;
    try {
      return pageOf(await exchange(context, how, request));
    } catch (error) {
      if (!hasCode(error, ErrorCode.UNKNOWN_OP)) throw error;
      throw new ProtocolError(ErrorCode.UNSUPPORTED_FEATURE, { message: TOO_OLD });
    }
  }
}

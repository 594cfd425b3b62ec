// A log whose writers replace each other through its fence, which an administrator sometimes lifts.
import { LIFTED_FENCE } from '../../../../src/replica/modules/lifted-fence.ts';
import { ErrorCode } from '../../../../src/wire/errors.ts';
import { UNFENCE } from '../../../../src/wire/operations/fence.ts';
import { Violation } from '../../core/failure.ts';
import { ignore } from '../../mix/mix.ts';
import type { Version } from '../loss.ts';
import type { Recorder } from '../recorder.ts';
import { append, create, FENCE } from '../requests.ts';
import type { Client } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';

export class FenceWorkload implements Workload {
  readonly log = 'ledger';
  readonly modules = [LIFTED_FENCE];
  /** The token that an append needs, or 0 while the fence is lifted. */
  readonly #tokens: Version<number>[] = [];

  async build(recorder: Recorder): Promise<void> {
    const { client, prng } = recorder;
    const { log } = this;
    await create(client, log);
    for (let step = 1; step <= 6; step++) {
      const token = step === 2 || (step === 6 && prng.chance(0.4)) ? 0 : step;
      const footprint = await recorder.track(() =>
        token === 0 ? client.invoke(UNFENCE, { log }) : client.invoke(FENCE, { log, token }),
      );
      this.#tokens.push({ value: token, footprint });
      const write = (): Promise<number> =>
        append(client, log, { value: recorder.newValue() }, { fence: token });
      await recorder.shuffle(1, 4, [() => recorder.track(write)]);
    }
  }

  async resume({ client, loss, facts }: Branch): Promise<void> {
    const token = await this.#lowestAcceptedToken(client);
    const versions = this.#tokens;
    // Lifting a fence names its token, so it has no effect if that token is lost.
    const lacksLifted = versions.at(-1)!.value === 0 && loss.erases(versions.at(-2)!.footprint);
    const candidates = loss.candidates(0, lacksLifted ? versions.slice(0, -1) : versions);
    facts.add('the fence', token, { fence: candidates.includes(token) });
    await client.invoke(FENCE, { log: this.log, token: this.#tokens.length + 1 });
  }

  async probe({ client, facts }: Branch, value: string): Promise<void> {
    facts.add(`the fence at ${value}`, await this.#lowestAcceptedToken(client));
  }

  async #lowestAcceptedToken(client: Client): Promise<number> {
    for (let fence = 0; fence <= this.#tokens.length + 1; fence++) {
      const offset = await append(client, this.log, { value: 'entry' }, { fence }).catch(
        ignore(ErrorCode.FENCED),
      );
      if (offset !== null) return fence;
    }
    throw new Violation('unavailable', 'the log accepts no token');
  }
}

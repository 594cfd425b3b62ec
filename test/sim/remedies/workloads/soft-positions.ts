// A drop-read log whose only reader has a soft position, so it deletes no record.
import { SOFT_POSITIONS } from '../../../../src/replica/modules/soft-positions.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { SOFT_POSITION, SoftAction, SoftReader } from '../../../../src/wire/operations/soft-positions.ts';
import type { Version } from '../loss.ts';
import type { Recorder } from '../recorder.ts';
import { alter, append, create, stateOf } from '../requests.ts';
import type { Client } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';

const NAME = 'mirror-1';

export class SoftPositionWorkload implements Workload {
  readonly log = 'unread';
  readonly modules = [SOFT_POSITIONS];
  readonly #offsets: Version<number>[] = [];
  #dropRead: Version<boolean>['footprint'] | null = null;

  async build(recorder: Recorder): Promise<void> {
    const { client } = recorder;
    const { log } = this;
    let end = 0;
    const write = async (): Promise<void> => {
      await recorder.track(() => append(client, log, { value: recorder.newValue() }));
      end++;
    };
    const move = async (): Promise<void> => {
      await write();
      this.#offsets.push({ value: end, footprint: await recorder.track(() => this.#move(client, end)) });
    };
    await create(client, log);
    this.#dropRead = await recorder.track(() => alter(client, log, { dropRead: true }));
    await move();
    await recorder.shuffle(2, 6, [write, write, move]);
  }

  async resume({ client, loss, facts }: Branch): Promise<void> {
    await alter(client, this.log, { dropRead: true });
    const { logStart, nextOffset } = await stateOf(client, this.log);
    const offset = await this.#offset(client);
    const candidates = loss.candidates(NONE, this.#offsets).map((value) => Math.min(value, nextOffset));
    const intact = loss.log.entries.filter((entry) => !loss.destroyed.includes(entry));
    const isStartLost = !intact.some((entry) => entry.records.length > 0 && entry.offset < logStart);
    facts.add('the soft position', offset, {
      positions: candidates.includes(offset),
      // A log that has lost its oldest records starts after them, and a soft position is never below the start.
      records: isStartLost && offset === logStart && candidates.some((one) => one !== NONE && one < logStart),
      // A log that has lost its drop-read setting deletes its soft positions.
      stream: offset === NONE && loss.erases(this.#dropRead!),
    });
  }

  async probe({ client, facts }: Branch, value: string): Promise<void> {
    const offset = await append(client, this.log, { value });
    await this.#move(client, offset);
    facts.add(`the soft position at ${value}`, (await this.#offset(client)) - offset);
  }

  async #offset(client: Client): Promise<number> {
    const positions = await client.call((logs) => logs.positions({ log: this.log }, { withSoft: true }));
    return positions.find(({ name }) => name === NAME)?.offset ?? NONE;
  }

  #move(client: Client, offset: number): Promise<unknown> {
    const request = { log: this.log, name: NAME, reader: SoftReader.MIRROR, action: SoftAction.MOVE, offset };
    return client.invoke(SOFT_POSITION, request);
  }
}

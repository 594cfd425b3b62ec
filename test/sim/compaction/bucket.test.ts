// Erasure in the bucket of a single node, with the limits that ship. The compacted log shares a run with a much
// larger plain log, so the run never becomes sparse enough to be merged for its size.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { buildBatch } from '../../../src/wire/batch.ts';
import { contentOf } from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { readRetained, UNCOMPRESSED_ONLY } from '../../../src/wire/session/keyed-logs.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { testSeed } from '../../support/prng.ts';
import { append, valuesOf } from '../bucket/calls.ts';
import type { Life } from '../bucket/host.ts';
import { LOG as PLAIN_LOG, Story } from '../bucket/story.ts';

const test = suite('sim/compaction/bucket');

const LOG = 'customers';
const SECRET = 'secret-address';
const RETAIN_SECONDS = 30;
const PLAIN_RECORDS = 20;
/** Twice the retention time, a pass, and twenty minutes for the bucket. */
const DEADLINE_SECONDS = 2 * RETAIN_SECONDS + 15 + 20 * 60;

class Shop {
  readonly story = new Story(testSeed('sim/compaction/bucket'));
  host = this.story.newHost();
  life!: Life;

  /** Leaves a bucket in which one run has the secret and all records of the plain log. */
  async fill(): Promise<void> {
    const { story } = this;
    this.life = await story.start(this.host);
    const { logs } = this.life;
    await story.finish(logs.create(LOG, { ...DEFAULT_SETTINGS, compressions: UNCOMPRESSED_ONLY }));
    await story.finish(logs.alter({ log: LOG }, { compact: true, retainMs: RETAIN_SECONDS * 1_000 }));
    await this.write('customer', SECRET);
    await this.write('neighbor', 'public-address');
    for (let i = 0; i < PLAIN_RECORDS; i++)
      await story.finish(append(this.life, PLAIN_LOG, '.'.repeat(50_000)));
    await story.finish(this.host.stop(10_000));
    this.life = await story.start(this.host);
    const sizes = this.objectsWithSecret().map((key) => story.store.objects.get(key)!.bytes.length);
    assert.ok(Math.max(...sizes) > PLAIN_RECORDS * 50_000, 'the logs share a run');
  }

  async write(key: string, value: string | null): Promise<void> {
    const request = { batch: buildBatch([{ key, value }]), note: NO_NOTE, expectedOffset: NONE };
    await this.story.finish(this.life.logs.append({ log: LOG }, request));
  }

  async takeOver(): Promise<void> {
    this.host.kill();
    this.host = this.story.newHost();
    this.life = await this.story.start(this.host);
  }

  objectsWithSecret(): string[] {
    const { store } = this.story;
    return store.keys().filter((key) => store.objects.get(key)!.bytes.includes(SECRET));
  }

  /** A new host must find everything in the bucket but the erased value. */
  async checkErased(): Promise<void> {
    const { story } = this;
    assert.equal(this.objectsWithSecret(), []);
    await this.takeOver();
    const values = async (key: string): Promise<string[]> => {
      const records = await story.finish(
        readRetained(this.life.logs, { log: LOG }, Buffer.from(key), { last: true }),
      );
      return records.map(({ record }) => String(contentOf(record)!.value));
    };
    assert.equal([await values('customer'), await values('neighbor')], [[], ['public-address']]);
    assert.is((await story.finish(valuesOf(this.life, PLAIN_LOG))).length, PLAIN_RECORDS);
  }
}

/** The new host takes over before the tombstone has expired, after the pass, or after the next base. */
for (const takeoverSeconds of [null, 1, 3 * RETAIN_SECONDS, 15 * 60]) {
  const despite = takeoverSeconds === null ? '' : `, despite a takeover after ${takeoverSeconds} s`;
  test(`an erased value leaves a run that it shares with a large log in time${despite}`, async () => {
    const shop = new Shop();
    const { stage } = shop.story;
    await shop.fill();
    await shop.write('customer', null);
    await stage.pass(takeoverSeconds ?? 0);
    if (takeoverSeconds !== null) await shop.takeOver();
    await stage.pass(DEADLINE_SECONDS - (takeoverSeconds ?? 0));
    await shop.checkErased();
  });
}

test.run();

// The lane of one connection and log in a small world: three nodes that elect, replicate and commit as Raft does, and
// connections that end while something is under way. Whatever happens, what is committed keeps the order of the client,
// holds nothing twice, and nothing that the client was told had no effect.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Lane } from '../../src/serve/relay/lane.ts';
import type { Bundle, Leader } from '../../src/serve/relay/lane.ts';
import { CLASS_OUTCOME_UNKNOWN, errorClass, ErrorCode, errorName } from '../../src/wire/errors.ts';
import { Prng } from '../support/prng.ts';

const test = suite('serve/lane');
const NOTHING = Buffer.alloc(0);
const WORLDS = 1_500;

interface Entry {
  readonly term: number;
  /** 0 = the entry that begins a term. */
  readonly id: number;
}

class WorldNode {
  readonly name: string;
  term = 0;
  office: 'none' | 'elected' | 'leading' = 'none';
  log: Entry[] = [];
  waiting: { readonly index: number; answer(status: number): void }[] = [];
  /** By channel: its term, and the number that comes next. */
  readonly channels = new Map<number, { readonly term: number; next: number }>();

  constructor(name: string) {
    this.name = name;
  }

  take(id: number, answer: (status: number) => void): void {
    this.log.push({ term: this.term, id });
    this.waiting.push({ index: this.log.length, answer });
  }

  hear(term: number): void {
    if (term <= this.term) return;
    this.term = term;
    this.office = 'none';
    for (const { answer } of this.waiting.splice(0)) answer(ErrorCode.LEADERSHIP_LOST);
  }
}

interface Question {
  readonly ids: readonly number[];
  readonly channel: number;
  readonly number: number;
  readonly term: number;
  resolve(answers: Buffer | null): void;
}

/** A connection; what it still holds after its end is read only while there is no newer one. */
interface Pipe {
  readonly node: WorldNode;
  readonly there: Question[];
  readonly open: Set<Question>;
  readonly back: (() => void)[];
  stands: boolean;
}

class World extends Lane {
  readonly #prng: Prng;
  readonly #nodes = ['here', 'b', 'c'].map((name) => new WorldNode(name));
  readonly #pipes: Pipe[] = [];
  readonly told: { readonly id: number; readonly status: number }[] = [];
  committed: Entry[] = [];
  #belief: Leader | null = null;
  #lastId = 0;
  #lastChannel = 0;
  #nowMs = 0;

  constructor(seed: number) {
    super();
    this.#prng = new Prng(seed);
  }

  #pick<T>(list: readonly T[]): T {
    return list[this.#prng.next(list.length)]!;
  }

  async step(): Promise<void> {
    const usual = [
      this.#add, this.#add, this.goOn, this.#deliver, this.#deliver, this.#answer, this.#answer, this.#copy, this.#copy, this.#commit, this.#commit,
      this.#learn, this.#pass,
    ];
    const chance = this.#prng.next(60);
    if (chance < 4) this.#elect();
    else if (chance < 6) this.#cut();
    else this.#pick(usual).call(this);
    await null;
    await null;
  }

  async settle(): Promise<void> {
    for (let round = 0; round < 400 && !(this.isEmpty && this.told.length === this.#lastId); round++) {
      if (!this.#nodes.some(({ office, term }) => office !== 'none' && term === this.#newest)) this.#elect();
      for (const node of this.#nodes) node.hear(this.#newest);
      for (let i = 0; i < 6; i++) for (const act of [this.#copy, this.#commit, this.#learn, this.#deliver, this.#answer]) {
        act.call(this);
        await null;
        await null;
      }
      this.#pass();
      await null;
    }
  }

  check(): void {
    const ids = this.committed.flatMap(({ id }) => (id === 0 ? [] : id));
    assert.equal(ids, [...new Set(ids)].sort((a, b) => a - b), 'in order, and each once');
    assert.equal(this.told.map(({ id }) => id).sort((a, b) => a - b), Array.from({ length: this.#lastId }, (_, i) => i + 1), 'each is answered once');
    for (const { id, status } of this.told) {
      if (status === 0) assert.ok(ids.includes(id), `${id} was acked`);
      else if ((errorClass(status) & CLASS_OUTCOME_UNKNOWN) === 0) assert.not.ok(ids.includes(id), `${id} was answered ${errorName(status)}`);
    }
  }

  get #newest(): number {
    return Math.max(...this.#nodes.map(({ term }) => term));
  }

  #add(): void {
    this.add({ id: ++this.#lastId, code: 0, field: null, detail: 0 }, this.#nowMs, this.#nowMs + 2_000, NOTHING);
  }

  #elect(): void {
    const candidate = this.#pick(this.#nodes);
    const voter = this.#pick(this.#nodes.filter((node) => node !== candidate));
    const last = ({ log }: WorldNode): number => (log.at(-1)?.term ?? 0) * 1e6 + log.length;
    if (last(candidate) < last(voter)) return;
    const term = this.#newest + 1;
    candidate.hear(term);
    voter.hear(term);
    candidate.office = 'elected';
    candidate.log.push({ term, id: 0 });
  }

  #copy(): void {
    const [leader, follower] = [this.#pick(this.#nodes), this.#pick(this.#nodes)];
    if (leader.office === 'none' || follower === leader || follower.term > leader.term) return;
    follower.hear(leader.term);
    const count = this.committed.length + this.#prng.next(Math.max(0, leader.log.length - this.committed.length) + 1);
    if (!leader.log.slice(0, count).every((entry, i) => follower.log[i] === entry)) follower.log = leader.log.slice(0, count);
  }

  #commit(): void {
    for (const leader of this.#nodes.filter(({ office }) => office !== 'none')) {
      const others = this.#nodes.filter((node) => node !== leader && node.term === leader.term);
      for (let count = leader.log.length; count > this.committed.length && leader.log[count - 1]!.term === leader.term; count--) {
        if (!others.some(({ log }) => log[count - 1] === leader.log[count - 1])) continue;
        this.committed = leader.log.slice(0, count);
        leader.office = 'leading';
        break;
      }
      const isCommitted = (index: number): boolean => index <= this.committed.length && this.committed[index - 1] === leader.log[index - 1];
      while (leader.waiting.length > 0 && isCommitted(leader.waiting[0]!.index)) leader.waiting.shift()!.answer(0);
    }
  }

  /** This node hears of a leader, maybe of one that was replaced; terms that it knows never go down. */
  #learn(): void {
    const leaders = this.#nodes.filter(({ office, name, term }) => office !== 'none' && term >= (this.#belief?.term ?? 0) && (name !== 'here' || office === 'leading'));
    if (leaders.length > 0) {
      const { name, term } = this.#pick(leaders);
      this.#belief = { nodeId: name, term };
    }
    this.goOn();
  }

  #deliver(): void {
    const pipes = this.#pipes.filter(({ there, node }, i) => there.length > 0 && !this.#pipes.slice(i + 1).some((newer) => newer.node === node));
    if (pipes.length === 0) return;
    const { node, there, open, back } = this.#pick(pipes);
    const question = there.shift()!;
    const { ids, channel, number, term } = question;
    const answer = (answers: Buffer | null): void => void back.push(() => open.delete(question) && question.resolve(answers));
    if (number === 0) node.channels.set(channel, { term, next: 0 });
    const guest = node.channels.get(channel);
    if (guest === undefined || node.office !== 'leading' || node.term !== guest.term || guest.next !== number || this.#prng.next(15) === 0) {
      node.channels.delete(channel);
      return answer(null);
    }
    guest.next++;
    const statuses: number[] = [];
    ids.forEach((id, i) => node.take(id, (status) => {
      statuses[i] = status;
      if (Object.keys(statuses).length === ids.length) answer(Buffer.from(JSON.stringify(statuses)));
    }));
  }

  #answer(): void {
    const pipes = this.#pipes.filter(({ back, stands }) => back.length > 0 && stands);
    if (pipes.length > 0) this.#pick(pipes).back.shift()!();
  }

  #cut(): void {
    const pipe = this.#pipes.find(({ stands }) => stands);
    if (pipe === undefined) return;
    pipe.stands = false;
    for (const { resolve } of pipe.open) resolve(NOTHING);
    pipe.open.clear();
  }

  #pass(): void {
    this.tick((this.#nowMs += 50));
  }

  // What the lane asks for

  protected leader(): Leader | null {
    const [here] = this.#nodes as [WorldNode];
    if (here.office === 'leading') return { nodeId: 'here', term: here.term };
    return here.office === 'elected' || this.#belief?.nodeId === 'here' ? null : this.#belief;
  }
  protected isHere({ nodeId }: Leader): boolean {
    return nodeId === 'here';
  }
  protected newChannel(): number {
    return ++this.#lastChannel;
  }
  protected send({ entries }: Bundle, { nodeId, term }: Leader, channel: number, number: number): Promise<Buffer | null> {
    if (this.#prng.next(20) === 0) return Promise.resolve(null);
    let pipe = this.#pipes.find(({ node, stands }) => stands && node.name === nodeId);
    if (pipe === undefined) this.#pipes.push((pipe = { node: this.#nodes.find(({ name }) => name === nodeId)!, there: [], open: new Set(), back: [], stands: true }));
    const { there, open } = pipe;
    return new Promise((resolve) => {
      const question = { ids: entries.map(({ id }) => id), channel, number, term, resolve };
      there.push(question);
      open.add(question);
    });
  }
  protected take({ entries }: Bundle): void {
    for (const { id } of entries) this.#nodes[0]!.take(id, (status) => this.told.push({ id, status }));
  }
  protected tell({ entries }: Bundle, answers: Buffer, code: ErrorCode): void {
    const statuses = answers.length === 0 ? [] : (JSON.parse(answers.toString()) as number[]);
    entries.forEach(({ id }, i) => this.told.push({ id, status: statuses[i] ?? code }));
  }
}

test('in random worlds nothing is doubled, reordered, or stored after "no effect"', async () => {
  const first = Number(process.env['SEED'] ?? 1);
  let acked = 0;
  for (let seed = first; seed < first + (process.env['SEED'] === undefined ? WORLDS : 1); seed++) {
    const world = new World(seed);
    try {
      for (let i = 0; i < 200; i++) await world.step();
      await world.settle();
      world.check();
    } catch (error) {
      (error as Error).message = `SEED=${seed}: ${(error as Error).message}`;
      throw error;
    }
    acked += world.told.filter(({ status }) => status === 0).length;
  }
  if (process.env['SEED'] === undefined) assert.ok(acked > 5 * WORLDS, `${acked} were acked`);
});

test('nodes that refuse in turn are each asked once per tick', async () => {
  let asked = 0;
  const lane = new (class extends World {
    protected override leader(): Leader | null {
      return asked < 100 ? { nodeId: asked % 2 === 0 ? 'b' : 'c', term: 0 } : null;
    }
    protected override send(): Promise<null> {
      asked++;
      return Promise.resolve(null);
    }
  })(1);
  lane.add({ id: 1, code: 0, field: null, detail: 0 }, 0, 1_000, NOTHING);
  for (const ticks of [1, 2]) {
    lane.tick(ticks);
    await new Promise(setImmediate);
    assert.is(asked, 2 * ticks);
  }
});

test.run();

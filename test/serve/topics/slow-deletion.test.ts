// A deletion looks for partitions again after its log is gone. A node with a slow disk may get there after an undeletion.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Directory, Place } from '../../../src/node/directory.ts';
import { undelete } from '../../../src/serve/undelete.ts';
import { ADD_PARTITIONS, CREATE_TOPIC, PartitionAction } from '../../../src/wire/operations/topics.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { SimulatedNode } from '../../kafka/support/node.ts';

const test = suite('serve/topics/slow-deletion');
const log = 'orders';

type Step = () => Promise<unknown>;

class Scene {
  readonly node: SimulatedNode;
  readonly directory: Directory;

  static async start(count: number): Promise<Scene> {
    const scene = new Scene(await SimulatedNode.start());
    await scene.node.finish(scene.create(count));
    return scene;
  }

  constructor(node: SimulatedNode) {
    this.node = node;
    this.directory = node.world.service.parts.directory;
  }

  get names(): string[] {
    return this.directory.list(log).map((place) => place.log.name);
  }

  get uid(): string {
    return this.directory.find(log)!.log.uid;
  }

  async create(partitions: number): Promise<void> {
    const { logs } = this.node;
    await logs.invoke(CREATE_TOPIC, { ...DEFAULT_SETTINGS, log, partitions, declared: null });
    if (partitions > 1)
      await logs.invoke(ADD_PARTITIONS, { log, action: PartitionAction.FINISH, value: partitions });
  }

  async grow(value: number): Promise<void> {
    await this.node.logs.invoke(ADD_PARTITIONS, { log, action: PartitionAction.GROW, value });
  }

  undelete(uid: string): Promise<Place> {
    return undelete(this.node.world.service, log, uid);
  }

  /** Runs an undeletion up to its last step, which restores the head. */
  async undeletePartitions(uid: string): Promise<void> {
    const { directory } = this;
    const { series } = directory.listDeleted(log).find((deleted) => deleted.uid === uid)!.settings;
    for (const deleted of directory.listDeleted(`${log}.p`))
      if (deleted.settings.series === series) await directory.undelete(deleted.name, deleted.uid);
  }

  /** Deletes the topic, and runs the steps just before and after the directory deletes its head. */
  delete({ before, after }: { before?: Step; after?: Step } = {}): Promise<void> {
    const { directory, node } = this;
    const original = directory.delete;
    directory.delete = async (place: Place): Promise<void> => {
      if (place.log.name !== log) return original.call(directory, place);
      directory.delete = original;
      await before?.();
      await directory.delete(place);
      await after?.();
    };
    return node.finish(node.logs.delete({ log }));
  }

  /** Runs `step` before the directory next deletes or undeletes the log `name`. */
  intercept(method: 'delete' | 'undelete', name: string, step: Step): void {
    const { directory } = this;
    const original = directory[method];
    directory[method] = async (target, other) => {
      if ((target.log?.name ?? target) === name) {
        directory[method] = original;
        await step();
      }
      return original.call(directory, target, other);
    };
  }
}

for (const count of [1, 2]) {
  const kind = count === 1 ? 'a plain log' : 'a topic';

  test(`the deletion of ${kind} removes the partitions of a concurrent growth`, async () => {
    const scene = await Scene.start(count);
    await scene.delete({ before: () => scene.grow(3) });
    assert.equal(scene.names, []);
  });

  test(`the deletion of ${kind} keeps those partitions after an undeletion`, async () => {
    const scene = await Scene.start(count);
    const { uid } = scene;
    await scene.delete({ before: () => scene.grow(3), after: () => scene.undelete(uid) });
    assert.equal(scene.names, ['orders', 'orders.p0', 'orders.p1', 'orders.p2']);
  });

  test(`the deletion of ${kind} restores an added partition that it removes after an undeletion`, async () => {
    const scene = await Scene.start(count);
    const { uid } = scene;
    const after = async () => scene.intercept('delete', 'orders.p2', () => scene.undelete(uid));
    await scene.delete({ before: () => scene.grow(3), after });
    assert.equal(scene.names, ['orders', 'orders.p0', 'orders.p1', 'orders.p2']);
  });

  test(`the undeletion of ${kind} restores an added partition that is removed meanwhile`, async () => {
    const scene = await Scene.start(count);
    const { uid } = scene;
    let undeletion: Promise<Place>;
    let resume: () => void;
    const stallAtHead = () =>
      new Promise<void>((stalled) => {
        scene.intercept('undelete', log, () => {
          stalled();
          return new Promise<void>((resolve) => (resume = resolve));
        });
        undeletion = scene.undelete(uid);
      });
    const after = async () => scene.intercept('delete', 'orders.p2', stallAtHead);
    await scene.delete({ before: () => scene.grow(3), after });
    resume();
    await scene.node.finish(undeletion);
    assert.equal(scene.names, ['orders', 'orders.p0', 'orders.p1', 'orders.p2']);
  });

  test(`the deletion of ${kind} keeps a new topic of the same name`, async () => {
    const scene = await Scene.start(count);
    await scene.delete({ after: () => scene.create(3) });
    assert.equal(scene.names, ['orders', 'orders.p0', 'orders.p1', 'orders.p2']);
  });
}

test('the deletion of a topic keeps the partitions that an unfinished undeletion has restored', async () => {
  const scene = await Scene.start(2);
  const { uid } = scene;
  await scene.delete({ after: () => scene.undeletePartitions(uid) });
  assert.equal(scene.names, ['orders.p0', 'orders.p1']);
});

test('the deletion of a plain log keeps the partitions of an earlier topic that is being undeleted', async () => {
  const scene = await Scene.start(2);
  const { uid } = scene;
  await scene.delete();
  await scene.node.finish(scene.create(1));
  await scene.delete({ after: () => scene.undeletePartitions(uid) });
  assert.equal(scene.names, ['orders.p0', 'orders.p1']);
});

test.run();

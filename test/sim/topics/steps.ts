// Interrupts a change of a topic at each of its steps, with a crash or with another change.
import * as assert from 'uvu/assert';
import { type Change, TopicStory } from './story.ts';

/** One run of a change that a fault interrupts. */
export interface Attempt {
  readonly name: string;
  readonly change: Change;
  /** The shapes that the topic may have at any instant. */
  readonly allowed: RegExp;
  /** Runs when all nodes are up again. It repeats the change, and checks the result. */
  recover(): Promise<void>;
}

/**
 * Interrupts a change at each step in turn. A single node loses power. In a cluster, the victim alternates between
 * the node that executes the change, the catalog's leader, and all nodes.
 */
export async function crashAtEachStep(
  nodeCount: 1 | 3,
  prepare: (story: TopicStory) => Promise<Attempt>,
): Promise<void> {
  for (let step = 0; ; step++) {
    const story = await new TopicStory(nodeCount).start();
    const { name, change, allowed, recover } = await prepare(story);
    if (!(await story.runFor(step, change(story.first), name, allowed))) {
      assert.ok(step > 3, `the change had only ${step} steps`);
      return recover();
    }
    const choices =
      nodeCount === 1 ? [story.nodes] : [[story.first], [story.leaderOf('$cluster')!], story.nodes];
    for (const node of choices[step % choices.length]!) node.crash({ mode: 'power' });
    await story.start();
    assert.match(await story.shape(name), allowed);
    await recover();
  }
}

/** Two changes on different nodes, and what must hold after both. */
export interface Race {
  readonly name: string;
  readonly changes: readonly [Change, Change];
  readonly allowed: RegExp;
  check(codes: readonly (number | null)[]): Promise<void>;
}

/** Starts the second change at each step of the first one, and then the other way round. */
export async function raceAtEachStep(
  prepare: (story: TopicStory) => Promise<Race>,
  nodeCount: 1 | 3 = 3,
): Promise<void> {
  for (const order of [
    [0, 1],
    [1, 0],
  ] as const) {
    for (let step = 0, overlaps = true; overlaps; step++) {
      const story = await new TopicStory(nodeCount).start();
      const { name, changes, allowed, check } = await prepare(story);
      const outcomes = [];
      outcomes[order[0]] = changes[order[0]](story.nodes[1] ?? story.first);
      overlaps = await story.runFor(step, outcomes[order[0]]!, name, allowed);
      outcomes[order[1]] = changes[order[1]](story.nodes[2] ?? story.first);
      const both = Promise.all(outcomes);
      await story.runFor(Infinity, both, name, allowed);
      await story.start();
      await check(await both);
    }
  }
}

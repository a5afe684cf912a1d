import { beforeAll, describe, expect, test } from 'vitest';
import type { Fault, Request, Wish } from './plan/index.ts';
import { defaultPlan } from './plan/index.ts';
import { runScenario } from './run.ts';

/**
 * The worked time-lines of Swarm (behaviour reference 14), played by the whole of a manager and its agents with no fault but those of
 * the time-line. Seconds count from the first request. The day until tasks of a lost node are orphaned is played by that loop's own test.
 */

/** When the cluster of a run stands and its scenario begins, s. */
const BEGIN = 3;

/** A step of a store's or scheduler's work: what happens "at once" is there within this time, s. */
const AT_ONCE = 0.2;

/** From the order to run to running, and from the order to stop to the end, at most, of the simulated engine's quick images, s. */
const START = 0.3;
const STOP = 1.2;

const wish: Wish = {
  mode: 'replicated',
  replicas: 2,
  image: 'steady:1',
  order: 'stop-first',
  parallelism: 1,
  updateDelayMs: 0,
  monitorMs: 5_000,
  failureAction: 'pause',
  condition: 'any',
  restartDelayMs: 5_000,
  maxAttempts: 0,
  graceMs: 3_000,
  milliCpus: 0,
};

const create = (more: Partial<Wish> = {}, service = 'web'): Request => ({
  kind: 'create',
  service,
  wish: { ...wish, ...more },
});
const update = (more: Partial<Wish>): Request => ({ kind: 'update', service: 'web', wish: more });

/** What the store said, and when. */
class Story {
  readonly #lines: ReadonlyArray<{ readonly at: number; readonly text: string }>;

  constructor(lines: readonly string[]) {
    this.#lines = lines.flatMap((line) => {
      const [, at, text] = /^([\d.]+) store \d+ (.*)$/.exec(line) ?? [];
      return at === undefined || text === undefined ? [] : [{ at: Number(at) - BEGIN, text }];
    });
  }

  /** All that the pattern fits, in order. */
  all(pattern: RegExp, from = 0): ReadonlyArray<{ readonly at: number; readonly text: string }> {
    return this.#lines.filter(({ at, text }) => at >= from && pattern.test(text));
  }

  /** When it first happened, s. */
  at(pattern: RegExp, from = 0): number {
    const [first] = this.all(pattern, from);
    if (first === undefined) throw new Error(`${pattern} never happened from ${from} s on`);
    return first.at;
  }
}

interface Played {
  /** Workers besides the manager, which runs tasks as well. */
  readonly workers?: number;
  readonly managers?: number;
  /** The last moment that the test looks at. */
  readonly untilS: number;
  readonly requests: ReadonlyArray<readonly [atS: number, request: Request]>;
  readonly faults?: ReadonlyArray<readonly [atS: number, fault: Fault]>;
}

async function play({ workers = 1, managers = 1, untilS, requests, faults = [] }: Played): Promise<Story> {
  const plan = {
    ...defaultPlan,
    cluster: { ...defaultPlan.cluster, workers, managers, historyLimit: 5 },
    workload: { ...defaultPlan.workload, services: 0 },
    turmoilMs: untilS * 1_000,
    faults: [],
  };
  const events = [
    ...requests.map(([atS, request]) => ({ atMs: atS * 1_000, request })),
    ...faults.map(([atS, fault]) => ({ atMs: atS * 1_000, fault })),
  ].sort((a, b) => a.atMs - b.atMs);
  const lines: string[] = [];
  const { failure } = await runScenario({ scenario: { seed: 1, plan, events }, onLine: (line) => lines.push(line) });
  expect(failure).toBeUndefined();
  return new Story(lines);
}

/** `from` is told by the store, which is told a little later than things happen. */
function within(at: number, from: number, length: number): void {
  expect(at).toBeGreaterThanOrEqual(from - 0.02);
  expect(at).toBeLessThanOrEqual(from + length);
}

test('service create: three tasks are placed in one entry and run within two seconds; no roll-out is seen', async () => {
  const story = await play({
    workers: 2,
    untilS: 8,
    requests: [
      [0, { kind: 'createNetwork', network: 'front', six: false }],
      [0.1, create({ replicas: 3, networks: ['front'], ports: [8080] })],
    ],
  });
  // Written again with its addresses and its port, and of the same spec.
  const [created, allocated] = story.all(/^service web /).map(({ text }) => text);
  expect(`${allocated} created`).toBe(created);
  const placed = story.all(/^task web\.\d .*: assigned, desired running$/);
  expect(placed.map(({ text }) => text.split(' ')[1])).toEqual(['web.1', 'web.2', 'web.3']);
  expect(new Set(placed.map(({ at }) => at)).size).toBe(1);
  expect(story.all(/: running, desired running$/)).toHaveLength(3);
  for (const { at } of story.all(/: running, desired running$/)) within(at, 0, 2);
  expect(story.all(/updating|completed/)).toEqual([]);
});

test('update, stop-first, one by one: two times stop and start, then five seconds of watching', async () => {
  const story = await play({
    untilS: 20,
    requests: [
      [0, create()],
      [5, update({ image: 'steady:2' })],
    ],
  });
  within(story.at(/updating: update in progress$/), 5, AT_ONCE);
  let begun = story.at(/updating: update in progress$/);
  for (const slot of ['web.1', 'web.2']) {
    const task = (what: string) => new RegExp(`^task ${slot.replace('.', '\\.')} .*: ${what}$`);
    // The old one is told to stop in the entry that makes the new one, which prepares meanwhile.
    within(story.at(task('assigned, desired ready'), 5), begun, AT_ONCE);
    expect(story.at(task('running, desired shutdown'), 5)).toBe(story.at(task('assigned, desired ready'), 5));
    const stopped = story.at(task('shutdown, desired shutdown'), 5);
    within(stopped, begun, STOP);
    within(story.at(task('[a-z]+, desired running'), begun), stopped, AT_ONCE);
    begun = story.at(task('running, desired running'), begun);
    within(begun, stopped, START);
  }
  within(story.at(/completed: update completed$/), begun + 5, AT_ONCE);
});

test('a roll-out takes what its containers take: twenty, one by one, within five in a hundred', async () => {
  const story = await play({
    workers: 3,
    untilS: 40,
    requests: [
      [0, create({ replicas: 20 })],
      [5, update({ image: 'steady:2' })],
    ],
  });
  let containers = 0;
  for (let slot = 1; slot <= 20; slot++) {
    const at = (what: string, from = 5) => story.at(new RegExp(`^task web\\.${slot} .*: ${what}$`), from);
    const told = at('running, desired shutdown');
    const stopped = at('shutdown, desired shutdown');
    containers += stopped - told + at('running, desired running', stopped) - at('[a-z]+, desired running', stopped);
  }
  const took = story.at(/completed: update completed$/) - story.at(/updating: update in progress$/);
  expect(took).toBeGreaterThanOrEqual(containers);
  expect(took).toBeLessThanOrEqual(1.05 * (containers + 5));
});

describe('the same with an image that crashes at its start', () => {
  test('pause: the other slot is left alone, the first one restarts every five seconds; any new spec goes on', async () => {
    const story = await play({
      untilS: 40,
      requests: [
        [0, create()],
        [5, update({ image: 'broken:1' })],
        [25, update({ image: 'steady:1' })],
      ],
    });
    const failed = story.at(/^task web\.1 .*: failed, desired/);
    within(story.at(/paused: update paused due to failure or early termination of task/), failed, AT_ONCE);
    expect(story.all(/^task web\.2 .* desired (ready|shutdown)/).filter(({ at }) => at < 25)).toEqual([]);
    const tries = story.all(/^task web\.1 .*: failed, desired running/).map(({ at }) => at);
    expect(tries.length).toBeGreaterThanOrEqual(3);
    for (const [number, at] of tries.slice(1).entries()) within(at, (tries[number] ?? 0) + 5, START);
    within(story.at(/updating: update in progress$/, 25), 25, AT_ONCE);
    within(story.at(/completed: update completed$/, 25), 30, STOP + START + AT_ONCE);
  });

  test('rollback: the old image is back in the first slot, and the second one never left it', async () => {
    const story = await play({
      untilS: 30,
      requests: [
        [0, create()],
        [5, update({ image: 'broken:1', failureAction: 'rollback' })],
      ],
    });
    const failed = story.at(/^task web\.1 .*: failed, desired/);
    within(
      story.at(/rollback_started: update rolled back due to failure or early termination of task/),
      failed,
      AT_ONCE,
    );
    const back = story.at(/^task web\.1 .*: running, desired running$/, failed);
    within(back, failed, STOP + START);
    within(story.at(/rollback_completed: rollback completed$/), back + 5, AT_ONCE);
    expect(story.all(/^task web\.2 .* desired (ready|shutdown)/)).toEqual([]);
  });
});

test('a worker loses power: down within three seconds, whole five seconds later; nothing moves back', async () => {
  const story = await play({
    workers: 2,
    untilS: 60,
    requests: [[0, create({ replicas: 3, image: 'steady:1' })]],
    faults: [[5, { kind: 'powerLoss', node: 'worker1', forMs: 25_000 }]],
  });
  const down = story.at(/^node worker1 down/);
  within(down, 5, 3.5);
  const prepared = story.at(/^task web\.\d .*: assigned, desired ready$/, down);
  within(prepared, down, AT_ONCE);
  within(story.at(/^task web\.\d .*: ready, desired ready$/, down), prepared, START);
  within(story.at(/: running, desired running$/, down), down + 5, START);
  // What ran there keeps its last observed state until the node is back.
  expect(story.all(/ on worker1 .*: (shutdown|failed|orphaned), /, down).every(({ at }) => at > 30)).toBe(true);
  within(story.at(/^node worker1 ready/, 30), 30, 5);
  within(story.at(/ on worker1 .*: (shutdown|failed), desired shutdown/, 30), 30, 5);
  expect(story.all(/ on worker1 .*assigned/, 30)).toEqual([]);
});

describe('the leader goes and comes again', () => {
  test('a restart delay goes on with the time that is left', async () => {
    const story = await play({
      untilS: 30,
      requests: [[0, create({ replicas: 1, image: 'broken:1', restartDelayMs: 10_000 })]],
      faults: [[4, { kind: 'crash', node: 'manager1', forMs: 2_000 }]],
    });
    const [first, second] = story.all(/^task web\.1 .*: failed, desired running/).map(({ at }) => at);
    within(second ?? 0, (first ?? 0) + 10, START);
  });

  test('after it stood still store time catches up: a restart delay takes no longer than asked', async () => {
    const story = await play({
      untilS: 35,
      requests: [[0, create({ replicas: 1, image: 'broken:1', restartDelayMs: 10_000 })]],
      faults: [[4, { kind: 'pause', node: 'manager1', forMs: 15_000 }]],
    });
    const failed = story.at(/^task web\.1 .*: failed, desired running/, 19);
    expect(story.at(/^task web\.1 .*: failed, desired running/, failed + 1)).toBeLessThanOrEqual(failed + 10 + START);
  });

  test('a roll-out goes on with the slots that are left', async () => {
    const story = await play({
      untilS: 40,
      requests: [
        [0, create({ replicas: 3, updateDelayMs: 3_000 })],
        [5, update({ image: 'steady:2' })],
      ],
      faults: [[7, { kind: 'crash', node: 'manager1', forMs: 1_000 }]],
    });
    const made = story.all(/^task web\.\d .* v\d+: assigned, desired ready$/, 5);
    expect(made.map(({ text }) => text.split(' ')[1])).toEqual(['web.1', 'web.2', 'web.3']);
    const ran = story.all(/^task web\.\d .*: running, desired running$/, 5).map(({ at }) => at);
    expect(ran).toHaveLength(3);
    for (const [number, { at }] of made.slice(1).entries()) within(at, (ran[number] ?? 0) + 3, AT_ONCE);
    within(story.at(/completed: update completed$/), (ran[2] ?? 0) + 5, AT_ONCE);
  });
});

describe('the leader of three managers crashes', () => {
  const crash = (atS: number) => [[atS, { kind: 'crash', node: 'leader', forMs: 25_000 }]] as const;
  const constraint = 'node.role==worker';

  test('another leads within two seconds, no worker is down, and a restart delay goes on', async () => {
    const story = await play({
      managers: 3,
      untilS: 30,
      requests: [
        [0, create({ replicas: 1, image: 'broken:1', restartDelayMs: 10_000, constraint })],
        [6, create({ replicas: 0 }, 'later')],
      ],
      faults: crash(4),
    });
    within(story.at(/^service later .* created/), 6, AT_ONCE);
    expect(story.all(/^node worker\d down/)).toEqual([]);
    const [first = 0, second = 0] = story.all(/^task web\.1 .*: failed, desired running/).map(({ at }) => at);
    within(second, first + 10, START);
  });

  test('a roll-out goes on with the slots that are left, before it is back', async () => {
    const story = await play({
      managers: 3,
      untilS: 35,
      requests: [
        [0, create({ replicas: 3, updateDelayMs: 3_000, constraint })],
        [5, update({ image: 'steady:2' })],
      ],
      faults: crash(7),
    });
    const made = story.all(/^task web\.\d .* v\d+: assigned, desired ready$/, 5);
    expect(made.map(({ text }) => text.split(' ')[1])).toEqual(['web.1', 'web.2', 'web.3']);
    within(story.at(/completed: update completed$/), 5 + 2 * 3 + 5, 3 * (STOP + START));
  });
});

describe('drain', () => {
  let story: Story;
  beforeAll(async () => {
    story = await play({
      workers: 2,
      untilS: 30,
      requests: [
        [0, create({ replicas: 3, image: 'stubborn:1' })],
        [0.5, create({ mode: 'global' }, 'every')],
        [5, { kind: 'availability', node: 'worker1', to: 'drain' }],
        [20, { kind: 'availability', node: 'worker1', to: 'active' }],
      ],
    });
  });

  test('replicated: a replacement without delay, which runs when the old task has stopped', () => {
    const made = story.at(/^task web\.\d .*: assigned, desired ready$/, 5);
    within(made, 5, AT_ONCE);
    // It does not heed the signal, so it is killed when its three seconds of grace are over.
    const stopped = story.at(/^task web\.\d .*: shutdown, desired shutdown$/, 5);
    within(stopped, 8, 1);
    within(story.at(/^task web\.\d .*: running, desired running$/, 5), stopped, START);
  });

  test('global: only a stop; active again, and it is back at once, while the replicated ones stay where they are', () => {
    within(story.at(/^task every\.worker1 .*: running, desired shutdown$/, 5), 5, AT_ONCE);
    expect(story.all(/^task every\.worker1 .* desired (ready|running)$/, 6).every(({ at }) => at > 20)).toBe(true);
    within(story.at(/^task every\.worker1 .*: running, desired running$/, 20), 20, START + AT_ONCE);
    expect(story.all(/^task web\./, 20)).toEqual([]);
  });
});

test('scale from five to two on two nodes: one is left on each, and the others are no history', async () => {
  const story = await play({
    untilS: 15,
    requests: [
      [0, create({ replicas: 5 })],
      [5, { kind: 'scale', service: 'web', replicas: 2 }],
    ],
  });
  const removed = story.all(/: running, desired remove$/, 5);
  expect(removed.map(({ text }) => text.split(' ')[1]).sort()).toEqual(['web.3', 'web.4', 'web.5']);
  for (const { at } of removed) within(at, 5, AT_ONCE);
  expect(story.all(/^task web\.[345] .* deleted$/, 5)).toHaveLength(3);
  const [one, other] = ['web\\.1', 'web\\.2'].map(
    (slot) => story.all(new RegExp(`^task ${slot} .*: running, desired running$`))[0]?.text.split(' ')[4],
  );
  expect(one).not.toBe(other);
});

test('service rm: the name is free at once, the tasks are seen until they have stopped, under a new leader too', async () => {
  const story = await play({
    untilS: 25,
    requests: [
      [0, create({ image: 'stubborn:1' })],
      [5, { kind: 'remove', service: 'web' }],
      [5.5, create({ image: 'steady:1' })],
    ],
    faults: [[6, { kind: 'crash', node: 'manager1', forMs: 1_000 }]],
  });
  within(story.at(/^service web removed$/), 5, AT_ONCE);
  within(story.at(/^service web v\d+ created$/, 5), 5.5, AT_ONCE);
  const told = story.all(/: running, desired remove$/, 5);
  expect(told).toHaveLength(2);
  for (const { at } of told) within(at, 5, AT_ONCE);
  const deleted = story.all(/ deleted$/, 5);
  expect(deleted).toHaveLength(2);
  for (const { at } of deleted) within(at, 8, 4);
});

import { beforeAll, describe, expect, test } from 'vitest';
import type { Fault, Request, ServiceParams } from './plan/index.ts';
import { defaultPlan } from './plan/index.ts';
import { runScenario } from './run.ts';

/**
 * Checks the timing of typical Docker Swarm operations, using real managers and agents and only the faults that each
 * test lists. Times are in seconds from the first request. The 24-hour delay before a lost node's tasks are orphaned is
 * covered by that loop's own test.
 */

/** Virtual time at which the cluster is up and the scenario starts, in seconds. */
const STARTUP = 3;

/**
 * Time allowed for one step of the store or the scheduler, in seconds. An immediate action completes within this time.
 */
const IMMEDIATE = 0.2;

/** Maximum times for the simulated engine to start and to stop a container of a fast image, in seconds. */
const START = 0.3;
const STOP = 1.2;

/** Maximum time for a simulated node to download an image, with the request and the response, in seconds. */
const DOWNLOAD = 2;

const defaultSpec: ServiceParams = {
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

const create = (overrides: Partial<ServiceParams> = {}, service = 'web'): Request => ({
  kind: 'create',
  service,
  defaultSpec: { ...defaultSpec, ...overrides },
});
const update = (overrides: Partial<ServiceParams>): Request => ({
  kind: 'update',
  service: 'web',
  defaultSpec: overrides,
});

/** The store changes of a run, with their times. */
class StoreHistory {
  readonly #lines: ReadonlyArray<{ readonly at: number; readonly text: string }>;

  constructor(lines: readonly string[]) {
    this.#lines = lines.flatMap((line) => {
      const [, at, text] = /^([\d.]+) store \d+ (.*)$/.exec(line) ?? [];
      return at === undefined || text === undefined ? [] : [{ at: Number(at) - STARTUP, text }];
    });
  }

  /** Returns all changes that match the pattern, in order. */
  all(pattern: RegExp, from = 0): ReadonlyArray<{ readonly at: number; readonly text: string }> {
    return this.#lines.filter(({ at, text }) => at >= from && pattern.test(text));
  }

  /** Returns the time of the first matching change, in seconds. */
  at(pattern: RegExp, from = 0): number {
    const [first] = this.all(pattern, from);
    if (first === undefined) throw new Error(`no store change matched ${pattern} after ${from} s`);
    return first.at;
  }
}

interface TimelineOptions {
  /** Number of workers. The manager also runs tasks. */
  readonly workers?: number;
  readonly managers?: number;
  /** The latest time that the test examines, in seconds. */
  readonly untilS: number;
  readonly requests: ReadonlyArray<readonly [atS: number, request: Request]>;
  readonly faults?: ReadonlyArray<readonly [atS: number, fault: Fault]>;
}

async function runTimeline({
  workers = 1,
  managers = 1,
  untilS,
  requests,
  faults = [],
}: TimelineOptions): Promise<StoreHistory> {
  const plan = {
    ...defaultPlan,
    cluster: { ...defaultPlan.cluster, workers, managers, historyLimit: 5 },
    workload: { ...defaultPlan.workload, services: 0 },
    faultPhaseMs: untilS * 1_000,
    faults: [],
  };
  const events = [
    ...requests.map(([atS, request]) => ({ atMs: atS * 1_000, request })),
    ...faults.map(([atS, fault]) => ({ atMs: atS * 1_000, fault })),
  ].sort((a, b) => a.atMs - b.atMs);
  const lines: string[] = [];
  const { failure } = await runScenario({ scenario: { seed: 1, plan, events }, onLine: (line) => lines.push(line) });
  expect(failure).toBeUndefined();
  return new StoreHistory(lines);
}

/** Allows 20 ms of slack before `from`, because the store records events slightly after they happen. */
function expectWithin(at: number, from: number, duration: number): void {
  expect(at).toBeGreaterThanOrEqual(from - 0.02);
  expect(at).toBeLessThanOrEqual(from + duration);
}

/**
 * Returns when the download for a slot's replacement began and ended. Both are stored on the old task, which keeps
 * running meanwhile.
 */
function downloadOf(history: StoreHistory, slot: string, from: number): { start: number; end: number } {
  const task = (status: string) => new RegExp(`^task ${slot.replace('.', '\\.')} .*: ${status}$`);
  const stopRequested = history.at(task('running, desired shutdown'), from);
  const writes = history.all(task('running, desired running'), from).filter(({ at }) => at < stopRequested);
  expect(writes).toHaveLength(2);
  const [start = 0, end = 0] = writes.map(({ at }) => at);
  expectWithin(end, start, DOWNLOAD);
  return { start, end };
}

test('service create: assigns three tasks in one entry and runs them within two seconds, without an update status', async () => {
  const history = await runTimeline({
    workers: 2,
    untilS: 8,
    requests: [
      [0, { kind: 'createNetwork', network: 'front', ipv6: false }],
      [0.1, create({ replicas: 3, networks: ['front'], ports: [8080] })],
    ],
  });
  // The allocator writes the service again with its addresses and port. The spec version does not change.
  const [created, allocated] = history.all(/^service web /).map(({ text }) => text);
  expect(`${allocated} created`).toBe(created);
  const placed = history.all(/^task web\.\d .*: assigned, desired running$/);
  expect(placed.map(({ text }) => text.split(' ')[1])).toEqual(['web.1', 'web.2', 'web.3']);
  expect(new Set(placed.map(({ at }) => at)).size).toBe(1);
  expect(history.all(/: running, desired running$/)).toHaveLength(3);
  for (const { at } of history.all(/: running, desired running$/)) expectWithin(at, 0, 2);
  expect(history.all(/updating|completed/)).toEqual([]);
});

test('stop-first update: downloads, stops and starts one slot at a time, then monitors for five seconds', async () => {
  const history = await runTimeline({
    untilS: 20,
    requests: [
      [0, create()],
      [5, update({ image: 'steady:2' })],
    ],
  });
  expectWithin(history.at(/updating: update in progress$/), 5, IMMEDIATE);
  let stepStartedAt = history.at(/updating: update in progress$/);
  for (const slot of ['web.1', 'web.2']) {
    const task = (statusPattern: string) => new RegExp(`^task ${slot.replace('.', '\\.')} .*: ${statusPattern}$`);
    const download = downloadOf(history, slot, 5);
    expectWithin(download.start, stepStartedAt, IMMEDIATE);
    stepStartedAt = download.end;
    // The entry that creates the new task also shuts down the old one. The new task prepares while the old one stops.
    expectWithin(history.at(task('assigned, desired ready'), 5), stepStartedAt, IMMEDIATE);
    const stopRequested = history.at(task('running, desired shutdown'), 5);
    expect(stopRequested).toBe(history.at(task('assigned, desired ready'), 5));
    const stopped = history.at(task('shutdown, desired shutdown'), 5);
    expectWithin(stopped, stepStartedAt, STOP);
    expectWithin(history.at(task('[a-z]+, desired running'), stopRequested), stopped, IMMEDIATE);
    stepStartedAt = history.at(task('running, desired running'), stopRequested);
    expectWithin(stepStartedAt, stopped, START);
  }
  expectWithin(history.at(/completed: update completed$/), stepStartedAt + 5, IMMEDIATE);
});

test('an update of twenty slots, one at a time, adds at most 5% to the download, stop and start times', async () => {
  const history = await runTimeline({
    workers: 3,
    untilS: 60,
    requests: [
      [0, create({ replicas: 20 })],
      [5, update({ image: 'steady:2' })],
    ],
  });
  let containerTime = 0;
  for (let slot = 1; slot <= 20; slot++) {
    const at = (statusPattern: string, from = 5) =>
      history.at(new RegExp(`^task web\\.${slot} .*: ${statusPattern}$`), from);
    const stopRequested = at('running, desired shutdown');
    const stopped = at('shutdown, desired shutdown');
    const download = downloadOf(history, `web.${slot}`, 5);
    containerTime += download.end - download.start;
    containerTime +=
      stopped - stopRequested + at('running, desired running', stopped) - at('[a-z]+, desired running', stopped);
  }
  const elapsed = history.at(/completed: update completed$/) - history.at(/updating: update in progress$/);
  expect(elapsed).toBeGreaterThanOrEqual(containerTime);
  expect(elapsed).toBeLessThanOrEqual(1.05 * (containerTime + 5));
});

describe('update to an image that crashes on startup', () => {
  test('pause: leaves the second slot alone, restarts the first every five seconds, and resumes on a new spec', async () => {
    const history = await runTimeline({
      untilS: 40,
      requests: [
        [0, create()],
        [5, update({ image: 'broken:1' })],
        [25, update({ image: 'steady:1' })],
      ],
    });
    const failed = history.at(/^task web\.1 .*: failed, desired/);
    expectWithin(history.at(/paused: update paused due to failure or early termination of task/), failed, IMMEDIATE);
    expect(history.all(/^task web\.2 .* desired (ready|shutdown)/).filter(({ at }) => at < 25)).toEqual([]);
    const failureTimes = history.all(/^task web\.1 .*: failed, desired running/).map(({ at }) => at);
    expect(failureTimes.length).toBeGreaterThanOrEqual(3);
    for (const [index, at] of failureTimes.slice(1).entries()) expectWithin(at, (failureTimes[index] ?? 0) + 5, START);
    expectWithin(history.at(/updating: update in progress$/, 25), 25, IMMEDIATE);
    expectWithin(history.at(/completed: update completed$/, 25), 30, STOP + START + IMMEDIATE);
  });

  test('rollback: restores the old image in the first slot and never updates the second', async () => {
    const history = await runTimeline({
      untilS: 30,
      requests: [
        [0, create()],
        [5, update({ image: 'broken:1', failureAction: 'rollback' })],
      ],
    });
    const failed = history.at(/^task web\.1 .*: failed, desired/);
    expectWithin(
      history.at(/rollback_started: update rolled back due to failure or early termination of task/),
      failed,
      IMMEDIATE,
    );
    const restoredAt = history.at(/^task web\.1 .*: running, desired running$/, failed);
    expectWithin(restoredAt, failed, STOP + START);
    expectWithin(history.at(/rollback_completed: rollback completed$/), restoredAt + 5, IMMEDIATE);
    expect(history.all(/^task web\.2 .* desired (ready|shutdown)/)).toEqual([]);
  });
});

test('worker power loss: marks the node down in three seconds, replaces its tasks five seconds later, and moves none back', async () => {
  const history = await runTimeline({
    workers: 2,
    untilS: 60,
    requests: [[0, create({ replicas: 3, image: 'steady:1' })]],
    faults: [[5, { kind: 'powerLoss', node: 'worker1', forMs: 25_000 }]],
  });
  const down = history.at(/^node worker1 down/);
  expectWithin(down, 5, 3.5);
  const prepared = history.at(/^task web\.\d .*: assigned, desired ready$/, down);
  expectWithin(prepared, down, IMMEDIATE);
  expectWithin(history.at(/^task web\.\d .*: ready, desired ready$/, down), prepared, START);
  expectWithin(history.at(/: running, desired running$/, down), down + 5, START);
  // The node's tasks keep their last observed state until the node is back.
  expect(history.all(/ on worker1 .*: (shutdown|failed|orphaned), /, down).every(({ at }) => at > 30)).toBe(true);
  expectWithin(history.at(/^node worker1 ready/, 30), 30, 5);
  expectWithin(history.at(/ on worker1 .*: (shutdown|failed), desired shutdown/, 30), 30, 5);
  expect(history.all(/ on worker1 .*assigned/, 30)).toEqual([]);
});

describe('leader restart', () => {
  test('resumes a restart delay with the remaining time', async () => {
    const history = await runTimeline({
      untilS: 30,
      requests: [[0, create({ replicas: 1, image: 'broken:1', restartDelayMs: 10_000 })]],
      faults: [[4, { kind: 'crash', node: 'manager1', forMs: 2_000 }]],
    });
    const [first, second] = history.all(/^task web\.1 .*: failed, desired running/).map(({ at }) => at);
    expectWithin(second ?? 0, (first ?? 0) + 10, START);
  });

  test('does not extend a restart delay while store time catches up after a leader pause', async () => {
    const history = await runTimeline({
      untilS: 35,
      requests: [[0, create({ replicas: 1, image: 'broken:1', restartDelayMs: 10_000 })]],
      faults: [[4, { kind: 'pause', node: 'manager1', forMs: 15_000 }]],
    });
    const failed = history.at(/^task web\.1 .*: failed, desired running/, 19);
    expect(history.at(/^task web\.1 .*: failed, desired running/, failed + 1)).toBeLessThanOrEqual(failed + 10 + START);
  });

  test('resumes an update with the remaining slots', async () => {
    const history = await runTimeline({
      untilS: 40,
      requests: [
        [0, create({ replicas: 3, updateDelayMs: 3_000 })],
        [5, update({ image: 'steady:2' })],
      ],
      faults: [[7, { kind: 'crash', node: 'manager1', forMs: 1_000 }]],
    });
    const created = history.all(/^task web\.\d .* v\d+: assigned, desired ready$/, 5);
    expect(created.map(({ text }) => text.split(' ')[1])).toEqual(['web.1', 'web.2', 'web.3']);
    const runningTimes = created.map(({ text }) =>
      history.at(new RegExp(` ${text.split(' ')[2]} .*: running, desired running$`)),
    );
    for (const [index, { at }] of created.slice(1).entries()) {
      const previousStart = runningTimes[index] ?? 0;
      const download = downloadOf(history, `web.${index + 2}`, previousStart);
      expectWithin(download.start, previousStart + 3, IMMEDIATE);
      expectWithin(at, download.end, IMMEDIATE);
    }
    expectWithin(history.at(/completed: update completed$/), (runningTimes[2] ?? 0) + 5, IMMEDIATE);
  });
});

describe('leader crash with three managers', () => {
  const crash = (atS: number) => [[atS, { kind: 'crash', node: 'leader', forMs: 25_000 }]] as const;
  const constraint = 'node.role==worker';

  test('elects a new leader within two seconds, marks no worker down, and resumes a restart delay', async () => {
    const history = await runTimeline({
      managers: 3,
      untilS: 30,
      requests: [
        [0, create({ replicas: 1, image: 'broken:1', restartDelayMs: 10_000, constraint })],
        [6, create({ replicas: 0 }, 'later')],
      ],
      faults: crash(4),
    });
    expectWithin(history.at(/^service later .* created/), 6, IMMEDIATE);
    expect(history.all(/^node worker\d down/)).toEqual([]);
    const [first = 0, second = 0] = history.all(/^task web\.1 .*: failed, desired running/).map(({ at }) => at);
    expectWithin(second, first + 10, START);
  });

  test('resumes an update with the remaining slots before the old leader returns', async () => {
    const history = await runTimeline({
      managers: 3,
      untilS: 35,
      requests: [
        [0, create({ replicas: 3, updateDelayMs: 3_000, constraint })],
        [5, update({ image: 'steady:2' })],
      ],
      faults: crash(7),
    });
    const created = history.all(/^task web\.\d .* v\d+: assigned, desired ready$/, 5);
    expect(created.map(({ text }) => text.split(' ')[1])).toEqual(['web.1', 'web.2', 'web.3']);
    const downloads = ['web.1', 'web.2', 'web.3'].map((slot) => downloadOf(history, slot, 5));
    const downloadTime = downloads.reduce((sum, { start, end }) => sum + end - start, 0);
    expectWithin(history.at(/completed: update completed$/), 5 + downloadTime + 2 * 3 + 5, 3 * (STOP + START));
  });
});

describe('drain', () => {
  let history: StoreHistory;
  beforeAll(async () => {
    history = await runTimeline({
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

  test('replicated: downloads the image, creates a replacement and starts it after the old task has stopped', () => {
    const [created] = history.all(/^task web\.\d .*: assigned, desired ready$/, 5);
    const download = downloadOf(history, created?.text.split(' ')[1] ?? '', 5);
    expectWithin(download.start, 5, IMMEDIATE);
    expectWithin(created?.at ?? 0, download.end, IMMEDIATE);
    // The container ignores the stop signal, so it is killed after its three-second grace period.
    const stopped = history.at(/^task web\.\d .*: shutdown, desired shutdown$/, 5);
    expectWithin(stopped, download.end + 3, 1);
    expectWithin(history.at(/^task web\.\d .*: running, desired running$/, created?.at), stopped, START);
  });

  test('global: stops the task and recreates it on reactivation, while replicated tasks do not move back', () => {
    expectWithin(history.at(/^task every\.worker1 .*: running, desired shutdown$/, 5), 5, IMMEDIATE);
    expect(history.all(/^task every\.worker1 .* desired (ready|running)$/, 6).every(({ at }) => at > 20)).toBe(true);
    expectWithin(history.at(/^task every\.worker1 .*: running, desired running$/, 20), 20, START + IMMEDIATE);
    expect(history.all(/^task web\./, 20)).toEqual([]);
  });
});

test('scale from five to two on two nodes: keeps one task on each node and deletes the others', async () => {
  const history = await runTimeline({
    untilS: 15,
    requests: [
      [0, create({ replicas: 5 })],
      [5, { kind: 'scale', service: 'web', replicas: 2 }],
    ],
  });
  const removed = history.all(/: running, desired remove$/, 5);
  expect(removed.map(({ text }) => text.split(' ')[1]).sort()).toEqual(['web.3', 'web.4', 'web.5']);
  for (const { at } of removed) expectWithin(at, 5, IMMEDIATE);
  expect(history.all(/^task web\.[345] .* deleted$/, 5)).toHaveLength(3);
  const [one, other] = ['web\\.1', 'web\\.2'].map(
    (slot) => history.all(new RegExp(`^task ${slot} .*: running, desired running$`))[0]?.text.split(' ')[4],
  );
  expect(one).not.toBe(other);
});

test('service rm: frees the name immediately and keeps the tasks until they stop, even across a leader restart', async () => {
  const history = await runTimeline({
    untilS: 25,
    requests: [
      [0, create({ image: 'stubborn:1' })],
      [5, { kind: 'remove', service: 'web' }],
      [5.5, create({ image: 'steady:1' })],
    ],
    faults: [[6, { kind: 'crash', node: 'manager1', forMs: 1_000 }]],
  });
  expectWithin(history.at(/^service web removed$/), 5, IMMEDIATE);
  expectWithin(history.at(/^service web v\d+ created$/, 5), 5.5, IMMEDIATE);
  const stopRequested = history.all(/: running, desired remove$/, 5);
  expect(stopRequested).toHaveLength(2);
  for (const { at } of stopRequested) expectWithin(at, 5, IMMEDIATE);
  const deleted = history.all(/ deleted$/, 5);
  expect(deleted).toHaveLength(2);
  for (const { at } of deleted) expectWithin(at, 8, 4);
});

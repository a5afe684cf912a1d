// @slow

import { describe, expect, test } from 'vitest';
import { job, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { acceptServiceSpec, type ServiceMode, type ServiceSpec } from '../../../model/index.ts';
import { isLive } from '../../replicas/tasks/index.ts';
import { MAX_ACTIVE_RUNS, manualRun, requireSchedule, runCancellation } from './runs.ts';

const MINUTE = 60;
const HOUR = 3_600;

function specOf(
  options: Record<string, string>,
  Image = 'job:1',
  Mode: ServiceMode = { ReplicatedJob: {} },
): ServiceSpec {
  const Labels = Object.fromEntries(Object.entries(options).map(([key, value]) => [`ruche.cron.${key}`, value]));
  return acceptServiceSpec({ Name: 'report', Labels, Mode, TaskTemplate: { ContainerSpec: { Image } } });
}

/** The clock starts at 2026-01-01T00:00:00Z. The image `long:1` completes after 150 seconds. */
class CronWorld extends StackWorld {
  readonly id;

  constructor(...spec: Parameters<typeof specOf>) {
    super();
    this.agents.setBehavior('long:1', { exitsAfterMs: 150_000 });
    this.id = this.createService(specOf(...spec)).ID;
  }

  get state() {
    return requireSchedule(this.service(this.id)).Internal.Cron;
  }

  get results(): string[] {
    return this.state.Runs.map(({ State, Count = 1 }) => (Count === 1 ? State : `${State} x${Count}`));
  }

  /** Changes the time of day without changing the store time. */
  setClockOffset(seconds: number): void {
    const cluster = this.view.cluster() ?? expect.unreachable();
    const object = { ...cluster, Internal: { ...cluster.Internal, ClockOffsetMs: seconds * 1_000 } };
    this.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object }] }]);
  }

  /** Lets time pass without a leader. */
  pause(seconds: number): void {
    this.clock.advance(seconds * 1_000);
    this.changeLeader();
  }

  runNow(): void {
    this.apply([manualRun(this.view, this.service(this.id), this.clock.now()).transaction]);
  }
}

const everyMinute = { schedule: '* * * * *' };

test('a job runs at its times, and not when it is created, updated or rolled back', () => {
  const world = new CronWorld({ schedule: '30 * * * *' });
  world.updateService(world.id, () => specOf({ schedule: '30 * * * *' }, 'job:2'));
  world.rollBackService(world.id);
  world.run(30 * MINUTE - 0.001);
  expect(world.tasks(world.id)).toEqual([]);
  world.run(0.001);
  expect(world.live(world.id)).toHaveLength(1);
  const entries = world.entries;
  world.run(HOUR + MINUTE);
  expect(world.results).toEqual(['succeeded', 'succeeded']);
  expect(world.entries - entries).toBeLessThan(10);
});

test('removing a schedule does not run the job, but its next update does', () => {
  const world = new CronWorld({ schedule: '@daily' });
  world.updateService(world.id, () => specOf({}));
  world.run(MINUTE);
  expect(world.tasks(world.id)).toEqual([]);
  world.updateService(world.id, () => specOf({}, 'job:2'));
  world.run(MINUTE);
  expect(world.tasks(world.id)).toMatchObject([{ Status: { State: 'complete' } }]);
});

test('a deployment that removes a schedule does not run the job, and neither does its repetition', () => {
  const world = new StackWorld();
  world.deploy([job('report', 'job:1', { Labels: { 'ruche.cron.schedule': '@daily' } })]);
  expect(world.start([job('report', 'job:1')]).changes).toMatchObject([{ action: 'update', startsTasks: false }]);
  expect(world.finish().State).toBe('succeeded');
  world.deploy([job('report', 'job:1')]);
  expect(world.taskIds('report')).toEqual([]);
});

test.each([
  ['0 0 30 2 *', 'it never matches'],
  ['5/10 * * * *', 'Use wildcard'],
])('the error for the schedule %s gives its reason', (schedule, reason) => {
  expect(() => specOf({ schedule })).toThrow(reason);
});

test('an update neither stops nor repeats an active run', () => {
  const world = new CronWorld({ schedule: '@hourly' }, 'long:1');
  world.run(HOUR + 10);
  world.updateService(world.id, () => specOf({ schedule: '@hourly' }, 'job:2'));
  world.run(10 * MINUTE);
  expect([world.results, world.tasks(world.id).map(({ Status }) => Status.State)]).toEqual([
    ['succeeded'],
    ['complete'],
  ]);
});

test.each([
  ['skip', ['succeeded', 'skipped x2', 'running'], 1],
  ['replace', ['canceled', 'canceled', 'canceled', 'running'], 1],
  ['allow', ['succeeded', 'running', 'running', 'running'], 3],
])('the policy %s decides about overlapping runs', (concurrency, results, running) => {
  const world = new CronWorld({ ...everyMinute, concurrency }, 'long:1');
  world.run(4 * MINUTE + 20);
  expect([world.results, world.running(world.id).length]).toEqual([results, running]);
});

test('overlapping runs are limited, and a retry stays in its own run', () => {
  const world = new CronWorld({ ...everyMinute, concurrency: 'allow' }, 'forever:1');
  world.run(12 * MINUTE + 10);
  expect(world.results).toEqual([...Array(MAX_ACTIVE_RUNS).fill('running'), 'skipped x2']);
  world.agents.exit(world.running(world.id)[2] ?? expect.unreachable(), 1);
  world.run(20);
  expect(world.running(world.id).map(({ JobIteration }) => JobIteration?.Index)).toEqual([
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10,
  ]);
});

test.each([
  ['loseNode', undefined, 'failed'],
  ['removeNode', undefined, 'failed'],
  ['loseNode', { Condition: 'on-failure' }, 'succeeded'],
] as const)('after %s, a run with the restart policy %j has %s', (action, RestartPolicy, result) => {
  const world = new CronWorld({ schedule: '@hourly' }, 'long:1');
  if (RestartPolicy !== undefined)
    world.updateService(world.id, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, RestartPolicy } }));
  world.run(HOUR + 10);
  world[action](world.assignedTask(world.id).NodeID);
  world.run(10 * MINUTE);
  expect(world.results).toEqual([result]);
  world.run(HOUR);
  expect(world.results).toEqual([result, 'succeeded']);
});

test('a run fails after three attempts, even if the cluster keeps no history', () => {
  const world = new CronWorld({ schedule: '@hourly' }, 'job:bad');
  world.changeSettings({ Orchestration: { TaskHistoryRetentionLimit: 0 } });
  world.run(2 * HOUR + 10 * MINUTE);
  expect(world.results).toEqual(['failed', 'failed']);
  expect(world.transcript().filter((line) => line.endsWith('failed'))).toHaveLength(6);
  expect(world.view.get('task', world.state.Runs[1]?.TaskID ?? '')?.Status.State).toBe('failed');
});

test('a run that exceeds its time limit fails, and its task is stopped but kept', () => {
  const world = new CronWorld({ schedule: '@hourly', timeout: '1m' }, 'long:1');
  world.run(HOUR + 2 * MINUTE);
  expect(world.state.Runs).toMatchObject([
    { State: 'failed', DurationMs: 60_000, Message: expect.stringContaining('time limit') },
  ]);
  expect(world.tasks(world.id).map(({ Status }) => Status.State)).toEqual(['shutdown']);
});

test('a run has all its completions, within the limit on concurrent tasks', () => {
  const world = new CronWorld({ schedule: '@hourly' }, 'job:1', {
    ReplicatedJob: { TotalCompletions: 5, MaxConcurrent: 2 },
  });
  world.run(HOUR + 1);
  expect(world.live(world.id)).toHaveLength(2);
  world.run(MINUTE);
  expect([world.results, world.tasks(world.id).length]).toEqual([['succeeded'], 5]);
});

test('a global job runs on each node, fails if one is lost, and starts nothing on a node that joins later', () => {
  const world = new CronWorld({ schedule: '@hourly' }, 'long:1', { GlobalJob: {} });
  world.run(HOUR + 10 * MINUTE);
  world.addNode();
  world.run(MINUTE);
  expect([world.results, world.tasks(world.id).length]).toEqual([['succeeded'], 3]);
  world.run(50 * MINUTE);
  expect(world.running(world.id)).toHaveLength(4);
  world.loseNode(world.assignedTask(world.id).NodeID);
  world.run(10 * MINUTE);
  expect(world.state.Runs[1]).toMatchObject({
    State: 'failed',
    Message: expect.stringContaining('became unavailable'),
  });
});

test('an outage is followed by one late run', () => {
  const world = new CronWorld({ schedule: '@hourly' });
  world.pause(3.5 * HOUR);
  world.run(MINUTE);
  expect(world.results).toEqual(['missed x2', 'succeeded']);
  expect([world.state.Runs[1]?.ScheduledAt, world.state.NextAt]).toEqual(
    [3, 4].map((hour) => Date.UTC(2026, 0, 1, hour)),
  );
});

test('a suspended job can be run manually, and it does not catch up when it is resumed', () => {
  const world = new CronWorld({ schedule: '@hourly', suspend: 'true' }, 'long:1');
  world.run(2.5 * HOUR);
  world.runNow();
  expect(() => world.runNow()).toThrow('run 1 had not ended');
  world.run(10);
  world.apply([runCancellation(world.view, world.service(world.id), world.clock.now())]);
  world.updateService(world.id, () => specOf({ schedule: '@hourly' }, 'long:1'));
  world.run(10 * MINUTE);
  expect([world.results, world.live(world.id), world.state.NextAt]).toEqual([
    ['canceled'],
    [],
    Date.UTC(2026, 0, 1, 3),
  ]);
});

test('a job that loses its schedule keeps no state of it', () => {
  const world = new CronWorld(everyMinute);
  world.run(90);
  world.updateService(world.id, () => specOf({}));
  world.run(10 * MINUTE);
  expect([world.service(world.id).Internal.Cron, world.tasks(world.id).length]).toEqual([undefined, 1]);
});

test('a deployment neither runs a scheduled job nor waits for it', () => {
  const world = new StackWorld();
  const report = (image: string) => job('report', image, { Labels: { 'ruche.cron.schedule': '@daily' } });
  expect([world.deploy([report('job:1')]).State, world.deploy([report('job:bad')]).State]).toEqual([
    'succeeded',
    'succeeded',
  ]);
  expect(world.taskIds('report')).toEqual([]);
  const web = service('web', 'web:1', { after: { report: 'completed' } });
  expect(() => world.deploy([report('job:1'), web])).toThrow('has a schedule');
});

test.each([
  [{ timeout: '1m' }, { ReplicatedJob: {} }, 'no effect without the label ruche.cron.schedule'],
  [everyMinute, { Replicated: {} }, 'set the mode to replicated-job'],
  [{ schedule: 'TZ=UTC @daily', timezone: 'Asia/Tokyo' }, { ReplicatedJob: {} }, 'set twice'],
  [{ ...everyMinute, timezone: 'Mars/Olympus' }, { ReplicatedJob: {} }, 'the name of a time zone'],
  [{ ...everyMinute, concurrency: 'allow' }, { GlobalJob: {} }, 'cannot overlap'],
  [everyMinute, { ReplicatedJob: { TotalCompletions: 0 } }, 'ruche.cron.suspend'],
])('rejects %j for %j', (options, mode, message) => {
  expect(() => specOf(options, 'job:1', mode)).toThrow(message);
});

describe('a simulated week with changes of the leader and of the clock', () => {
  /** Daylight saving time begins in Paris on March 29, 2026, and it ends on October 25. */
  const weeks = { spring: Date.UTC(2026, 2, 26), autumn: Date.UTC(2026, 9, 22) };

  test.each([
    ['spring', '30 2 * * *', 7],
    ['autumn', '30 2 * * *', 7],
    ['spring', '0 */2 * * *', undefined],
    ['autumn', '15 * * * *', 168],
  ] as const)('accounts for every time exactly once in %s with %s', (week, schedule, expectedTimes) => {
    const world = new CronWorld({ schedule, timezone: 'Europe/Paris', suspend: 'true' });
    world.pause((weeks[week] - world.clock.now()) / 1_000);
    world.updateService(world.id, () => specOf({ schedule, timezone: 'Europe/Paris' }));
    const end = weeks[week] + 7 * 24 * HOUR * 1_000;
    const { random } = world;
    world.shouldDrop = () => random.below(10) === 0;
    const runs = new Map<number, (typeof world.state.Runs)[number]>();
    const tasksOfRun = new Map<number, Set<string>>();
    const observe = () => {
      for (const run of world.state.Runs) runs.set(run.Number, run);
      for (const { ID, JobIteration = { Index: 0 } } of world.tasks(world.id))
        tasksOfRun.set(JobIteration.Index, (tasksOfRun.get(JobIteration.Index) ?? new Set<string>()).add(ID));
    };
    const injectFault = () => {
      const fault = random.below(12);
      if (fault === 0) world.pause(random.below(4 * HOUR));
      if (fault === 1) world.setClockOffset(random.below(6 * HOUR) - 3 * HOUR);
      // Some leaders end right after a scheduled time, between recording a run and creating its task.
      if (fault >= 8) {
        const offsetMs = world.view.cluster()?.Internal.ClockOffsetMs ?? 0;
        const untilNextMs = (world.state.NextAt ?? 0) - offsetMs - world.clock.now();
        world.clock.advance(Math.min(2 * HOUR * 1_000, Math.max(0, untilNextMs)));
        for (let passes = random.below(3); passes > 0; passes--) world.reconcile();
        world.changeLeader();
      }
    };
    // The faults end early, so that no clock has been ahead of the end of the week.
    while (world.clock.now() < end - 12 * HOUR * 1_000) {
      injectFault();
      world.run(random.below(HOUR));
      observe();
    }
    world.setClockOffset(0);
    while (world.clock.now() < end) {
      world.run(Math.min(HOUR, (end - world.clock.now()) / 1_000));
      observe();
    }
    world.run(MINUTE);
    observe();

    const all = [...runs.values()];
    const times = all.map(({ ScheduledAt = 0 }) => ScheduledAt);
    expect(times).toEqual([...new Set(times)].sort((a, b) => a - b));
    for (const { Number: number, State, StartedAt, ScheduledAt = 0 } of all) {
      expect(StartedAt).toBeGreaterThanOrEqual(ScheduledAt);
      expect([State, tasksOfRun.get(number)?.size]).toEqual(
        State === 'succeeded' ? [State, 1] : [expect.stringMatching(/missed|skipped/), undefined],
      );
    }
    const accounted = all.reduce((total, { Count = 1 }) => total + Count, 0);
    // The count of the two-hourly schedule depends on how the skipped hour is treated, which cron.test.ts covers.
    if (expectedTimes === undefined) expect([83, 84]).toContain(accounted);
    else expect(accounted).toBe(expectedTimes);
    expect(world.tasks(world.id).filter(isLive)).toEqual([]);
  });
});

// @slow

import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { acceptServiceSpec, desiredReplicas, type ServiceSpec, USAGE_INTERVAL_MS } from '../../../model/index.ts';
import { serviceUpdate } from '../writes/index.ts';
import { autoscaleJob, type TaskUsage } from './job.ts';

const CPU = 1e8;
const MINUTE = 60;

function web(options: Record<string, string> = {}, image = 'web:1', rest: ServiceSpec = {}) {
  const all = Object.entries({ min: '2', max: '20', cpu: '50', ...options });
  const Labels = {
    ...Object.fromEntries(all.map(([key, value]) => [`ruche.autoscale.${key}`, value])),
    ...rest.Labels,
  };
  const Resources = { Reservations: { NanoCPUs: CPU, MemoryBytes: 2 ** 26 } };
  return service('web', image, { TaskTemplate: { Resources }, ...rest, Labels });
}

/** A load of 1 keeps one replica at its target. The running tasks share it evenly. */
class ScalingWorld extends StackWorld {
  #job = this.#newJob();
  /** The replica count after each sample. */
  readonly counts: number[] = [];
  isReporting: (node: string) => boolean = () => true;
  memoryBytes = 0;

  constructor(...spec: Parameters<typeof web>) {
    super();
    this.deploy([web(...spec)]);
  }

  #newJob() {
    return autoscaleJob(() => expect.unreachable('the test supplies the samples'));
  }

  get web() {
    return this.named('web');
  }

  get replicas(): number {
    return desiredReplicas(this.web.Spec);
  }

  /** The counts without repetitions. */
  get steps(): number[] {
    return this.counts.filter((count, index) => count !== this.counts[index - 1]);
  }

  override changeLeader(): void {
    super.changeLeader();
    this.#job = this.#newJob();
  }

  feed(seconds: number, loadAt: number | ((second: number) => number)): void {
    for (let second = 0; second < seconds; second += USAGE_INTERVAL_MS / 1_000) {
      this.run(USAGE_INTERVAL_MS / 1_000);
      const load = typeof loadAt === 'number' ? loadAt : loadAt(second);
      const running = this.running(this.web.ID);
      const result = new Map<string, TaskUsage>();
      for (const [node = '', tasks] of Map.groupBy(running, ({ NodeID }) => NodeID)) {
        const usage = tasks.map(({ ID, Internal }) => {
          // A program that is starting uses much more than it does later.
          const startup = this.clock.now() - Internal.AppliedAt < 15_000 ? 5 * CPU : 0;
          return [ID, { cpu: startup + (load * CPU) / 2 / running.length, memory: this.memoryBytes }] as const;
        });
        if (this.isReporting(node)) result.set(node, new Map(usage));
      }
      // The runner can record an outcome twice.
      for (let repeat = 0; repeat < 2; repeat++) {
        const context = { now: this.clock.now(), random: this.random };
        const transaction = this.#job.record(this.view, this.web.ID, { kind: 'succeeded', result }, context);
        if (transaction !== undefined) this.apply([transaction]);
      }
      this.counts.push(this.replicas);
    }
  }

  /** Sends a spec as a client of the Docker API does, and returns the warnings. */
  send(spec: ServiceSpec): readonly string[] {
    const request = { spec, credentials: undefined, permissions: undefined };
    const write = serviceUpdate(this.view, this.web, request, { now: this.clock.now(), random: this.random });
    this.apply([write.transaction]);
    return write.warnings.map(({ message }) => message);
  }
}

test('a step up is answered at the next sample, and a step down only after the window', () => {
  const world = new ScalingWorld();
  world.feed(MINUTE, 2);
  world.feed(10, 6);
  expect(world.replicas).toBe(6);
  world.feed(10 * MINUTE, 6);
  world.feed(4.5 * MINUTE, 3);
  expect(world.replicas).toBe(6);
  world.feed(10 * MINUTE, 3);
  expect([world.steps, world.running(world.web.ID).length]).toEqual([[2, 6, 3], 3]);
  expect(world.web.Internal.Autoscale?.Decisions[0]?.Reason).toBe(
    'the average CPU usage is 150%, and the target is 50%',
  );
});

test('a ramp up and down moves the count in one direction at a time', () => {
  const world = new ScalingWorld();
  world.feed(30 * MINUTE, (second) => 1 + second / 120);
  expect(world.steps).toEqual(world.steps.toSorted((a, b) => a - b));
  expect(world.replicas).toBeGreaterThanOrEqual(15);
  world.counts.length = 0;
  world.feed(50 * MINUTE, (second) => Math.max(0, 16 - second / 120));
  expect([world.steps, world.replicas]).toEqual([world.steps.toSorted((a, b) => b - a), 2]);
});

test.each([2.2, 5, 9.5, 13])('a noisy load of %d settles', (mean) => {
  const world = new ScalingWorld();
  const noisy = () => mean * (0.8 + world.random.below(400) / 1_000);
  world.feed(10 * MINUTE, noisy);
  world.counts.length = 0;
  world.feed(120 * MINUTE, noisy);
  expect(world.steps.length).toBeLessThanOrEqual(3);
  expect(world.replicas / mean).toSatisfy((share: number) => share >= 1 && share < 1.5);
});

test('the busiest resource decides, the maximum is reported, and growth is limited per step', () => {
  const world = new ScalingWorld({ memory: '50' });
  world.memoryBytes = 10 * 2 ** 26;
  world.feed(3 * MINUTE, 0);
  expect([world.steps.slice(-3), world.web.Internal.Autoscale?.Obstacle]).toEqual([[6, 12, 20], 'max']);
  world.memoryBytes = 0;
  world.feed(6 * MINUTE, 0);
  expect([world.replicas, world.web.Internal.Autoscale?.Obstacle]).toEqual([2, undefined]);
});

test('missing samples change nothing, and they are reported', () => {
  const world = new ScalingWorld();
  world.feed(2 * MINUTE, 6);
  const { NodeID } = world.assignedTask(world.web.ID);
  world.isReporting = (node) => node !== NodeID;
  world.feed(10 * MINUTE, 4);
  world.isReporting = () => false;
  world.feed(10 * MINUTE, 0);
  expect([world.replicas, world.web.Internal.Autoscale?.Obstacle]).toEqual([6, 'no-samples']);
});

test('a new leader waits a full window before it removes replicas', () => {
  const world = new ScalingWorld();
  world.feed(2 * MINUTE, 6);
  world.changeLeader();
  world.feed(4.5 * MINUTE, 0);
  expect(world.replicas).toBe(6);
});

test('deployments and rollbacks keep the count, and scaling is no change of the stack', () => {
  const world = new ScalingWorld();
  world.feed(2 * MINUTE, 6);
  world.start([web()]);
  expect(world.stack.History).toHaveLength(1);
  expect([world.deploy([web({}, 'web:2')]).State, world.replicas]).toEqual(['succeeded', 6]);
  const { PreviousSpec, Version } = world.web;
  world.feed(2 * MINUTE, 9);
  expect(world.web).toMatchObject({ PreviousSpec, Version });
  expect([world.rollBack().State, world.replicas]).toEqual(['succeeded', 9]);
  world.feed(2 * MINUTE, 12);
  world.rollBackService(world.web.ID);
  expect(world.replicas).toBe(12);
  world.run(5 * MINUTE);
  expect([world.deploy([web({ max: '4' })]).State, world.replicas]).toEqual(['succeeded', 4]);
});

test('growth neither restarts a rolling update nor survives only until its automatic rollback', () => {
  const UpdateConfig = { Parallelism: 1, Delay: 60e9, FailureAction: 'rollback' } as const;
  const world = new ScalingWorld({}, 'web:1', { UpdateConfig });
  world.feed(2 * MINUTE, 4);
  world.send(web({}, 'web:2', { UpdateConfig }).Spec ?? {});
  world.feed(30, 4);
  const { UpdateStatus } = world.web;
  world.feed(MINUTE, 8);
  expect([world.replicas, world.web.UpdateStatus]).toEqual([8, UpdateStatus]);
  world.feed(4 * MINUTE, 8);
  expect([world.web.UpdateStatus?.State, world.running(world.web.ID).length]).toEqual(['completed', 8]);
  world.send(web({}, 'crash:1', { UpdateConfig }).Spec ?? {});
  world.run(3 * MINUTE);
  expect([world.web.UpdateStatus?.State, world.replicas]).toEqual(['rollback_completed', 8]);
});

test('a waiting canary keeps its size and a stable replica while the service grows and shrinks', () => {
  const canary = { Labels: { 'ruche.update.canary': '1', 'ruche.autoscale.min': '1' } };
  const world = new ScalingWorld({}, 'web:1', canary);
  world.send(web({}, 'web:2', canary).Spec ?? {});
  const canaries = () =>
    world.running(world.web.ID).filter((task) => task.Internal.SpecVersion === world.web.Internal.SpecVersion);
  world.feed(2 * MINUTE, 6);
  expect([world.replicas, canaries().length]).toEqual([6, 1]);
  world.feed(7 * MINUTE, 0);
  expect([world.running(world.web.ID).length, canaries().length]).toEqual([2, 1]);
});

test('a count that a person chooses takes effect, but that of a file does not', () => {
  const world = new ScalingWorld();
  const withReplicas = (Replicas: number, task = {}): ServiceSpec => {
    const { Spec } = world.web;
    return { ...Spec, Mode: { Replicated: { Replicas } }, TaskTemplate: { ...web().Spec?.TaskTemplate, ...task } };
  };
  expect([world.send(withReplicas(7, { Runtime: 'container' })), world.replicas]).toEqual([
    expect.arrayContaining([expect.stringContaining('It gets 7 now')]),
    7,
  ]);
  expect([world.send(withReplicas(3)), world.replicas]).toEqual([
    expect.arrayContaining([expect.stringContaining('keeps its current count')]),
    7,
  ]);
  expect(() => world.send(withReplicas(0, { Runtime: 'container' }))).toThrow('between 2 and 20');
});

/** Returns the spec as a client reads it from the API, with another image. */
function readSpec({ web: { Spec } }: ScalingWorld, Image: string): ServiceSpec {
  const ContainerSpec = { ...Spec.TaskTemplate?.ContainerSpec, Image };
  return { ...Spec, TaskTemplate: { ...Spec.TaskTemplate, ContainerSpec, Runtime: 'container' } };
}

test('an update that was read before the service grew does not undo the growth', () => {
  const world = new ScalingWorld();
  world.feed(MINUTE, 2);
  const edited = readSpec(world, 'web:2');
  world.feed(2 * MINUTE, 9);
  expect([world.send(edited), world.replicas]).toEqual([
    expect.arrayContaining([expect.stringContaining('has just been autoscaled')]),
    9,
  ]);
  // The new version shows that this client has seen the current count.
  world.send({ ...readSpec(world, 'web:3'), Mode: { Replicated: { Replicas: 2 } } });
  expect(world.replicas).toBe(2);
});

test('a person can scale back to an earlier count, and a rollback still returns to the previous image', () => {
  const world = new ScalingWorld();
  world.send(readSpec(world, 'web:2'));
  world.feed(2 * MINUTE, 2);
  world.feed(2 * MINUTE, 6);
  world.send({ ...readSpec(world, 'web:2'), Mode: { Replicated: { Replicas: 2 } } });
  world.run(MINUTE);
  world.rollBackService(world.web.ID);
  expect([world.web.Spec.TaskTemplate?.ContainerSpec?.Image, world.replicas]).toEqual(['web:1', 2]);
});

test.each([
  [web({}, 'web:1', { TaskTemplate: {} }), 'it has neither; set --reserve-cpu'],
  [
    web({ cpu: '95' }, 'web:1', { TaskTemplate: { Resources: { Limits: { NanoCPUs: CPU } } } }),
    'its limit keeps the usage',
  ],
  [web({ min: '30' }), 'is greater than'],
  [web({ max: '0' }), 'a number from 1 to 10000'],
  [web({}, 'web:1', { Mode: { Global: {} } }), 'only a replicated service'],
  [service('web', 'web:1', { Labels: { 'ruche.autoscale.max': '3' } }), 'it has no target'],
  [service('web', 'web:1', { Labels: { 'ruche.autoscale.cpu': '70' } }), 'without the label ruche.autoscale.max'],
])('rejects labels that cannot work (%#)', ({ Spec = {} }, message) => {
  expect(() => acceptServiceSpec(Spec)).toThrow(message);
});

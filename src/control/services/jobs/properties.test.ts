import * as fc from 'fast-check';
import { test } from 'vitest';
import { anyFault, anyPlan, type Fault, injectFault, recover } from '../../../../test/support/control/faults.ts';
import { globalJob, job, seconds } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { randomCases } from '../../../../test/support/tier.ts';
import { assert } from '../../../base/index.ts';
import { isTerminal, type Service, type ServiceId, type ServiceSpec } from '../../../model/index.ts';
import { isInCurrentIteration, slotKey, slotRefOf } from '../../replicas/tasks/index.ts';

type Action =
  | { readonly kind: 'again' }
  | { readonly kind: 'numbers'; readonly completions: number; readonly concurrent: number }
  | Fault;

const anyAction: fc.Arbitrary<Action> = fc.oneof(
  fc.constant({ kind: 'again' as const }),
  fc.record({
    kind: fc.constant('numbers' as const),
    completions: fc.nat(7),
    concurrent: fc.integer({ min: 1, max: 4 }),
  }),
  { arbitrary: anyFault, weight: 4 },
);
const plan = anyPlan(anyAction);
type Steps = ReadonlyArray<{ readonly action: Action; readonly thenSeconds: number }>;

const NODES = 3;

const base: Partial<ServiceSpec> = {
  TaskTemplate: { RestartPolicy: { Delay: seconds(1) }, Resources: { Reservations: { NanoCPUs: 1e9 } } },
};

function perform(world: World, id: ServiceId, step: Action): void {
  if (step.kind === 'again')
    world.updateService(id, (spec) => ({ ...spec, Labels: { n: `${spec.Labels?.n ?? ''}+` } }));
  else if (step.kind === 'numbers') {
    const { Mode } = job(step.completions, step.concurrent);
    const isNotReplicated = world.service(id).Spec.Mode?.GlobalJob !== undefined || Mode === undefined;
    if (!isNotReplicated) world.updateService(id, (spec) => ({ ...spec, Mode }));
  } else injectFault(world, id, step);
}

/** Runs the steps, clears all faults and lets the job finish. Invariants are checked after every commit. */
function runScenario(spec: ServiceSpec, steps: Steps, seed: number) {
  const world = new World(seed);
  world.agents.setBehavior('web:1', { exitsAfterMs: 3_000 });
  world.addNodes(NODES, { cpus: 2 });
  const { ID } = world.createService(spec);
  for (const { action: step, thenSeconds } of steps) {
    perform(world, ID, step);
    world.run(thenSeconds);
  }
  recover(world);
  return { world, service: world.service(ID) };
}

function assertDone(world: World, service: Service, expected: number): void {
  const tasks = world.tasks(service.ID);
  const done = tasks.filter((task) => isInCurrentIteration(service, task) && task.Status.State === 'complete');
  const slots = new Set(done.map((task) => slotKey(task.ServiceID, slotRefOf(task))));
  assert(slots.size === expected, 'the number of completions must match the spec', { expected, events: world.events });
  assert(world.live(service.ID).length === 0, 'there must be no live tasks', { events: world.events });
  const allTerminated = tasks.every(({ Status }) => isTerminal(Status.State));
  assert(allTerminated, 'all tasks must have terminated', { events: world.events });
}

test('a replicated job reaches its completions within its concurrency limit after any sequence of actions and faults', async () => {
  await fc.assert(
    fc.property(plan, fc.nat(1000), (steps, seed) => {
      const { world, service } = runScenario(job(5, 2, base), steps, seed);
      assertDone(world, service, Number(service.Spec.Mode?.ReplicatedJob?.TotalCompletions));
    }),
    {
      numRuns: randomCases(150),
      // A run is superseded before the removal of the previous run's tasks is committed.
      examples: [
        [
          [
            { action: { kind: 'drain', node: 0 }, thenSeconds: 0 },
            { action: { kind: 'conflicts', oneIn: 3 }, thenSeconds: 0 },
            { action: { kind: 'numbers', completions: 1, concurrent: 1 }, thenSeconds: 0 },
            { action: { kind: 'again' }, thenSeconds: 0 },
          ],
          99,
        ],
      ],
    },
  );
});

test('a global job completes once on each node after any sequence of actions and faults', async () => {
  await fc.assert(
    fc.property(plan, fc.nat(1000), (steps, seed) => {
      const { world, service } = runScenario(globalJob(base), steps, seed);
      assertDone(world, service, NODES);
    }),
    { numRuns: randomCases(150) },
  );
});

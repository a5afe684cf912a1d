import fc from 'fast-check';
import { test } from 'vitest';
import { anyPlan, anyTrouble, befall, recover, type Trouble } from '../../../test/support/control/faults.ts';
import { globalJob, job, seconds } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { assert } from '../../base/index.ts';
import { isTerminal, type Service, type ServiceId, type ServiceSpec } from '../../model/index.ts';
import { isOfRun, placeOf, slotKey } from '../tasks/index.ts';

type Deed =
  | { readonly kind: 'again' }
  | { readonly kind: 'numbers'; readonly completions: number; readonly concurrent: number }
  | Trouble;

const deed: fc.Arbitrary<Deed> = fc.oneof(
  fc.constant({ kind: 'again' as const }),
  fc.record({
    kind: fc.constant('numbers' as const),
    completions: fc.nat(7),
    concurrent: fc.integer({ min: 1, max: 4 }),
  }),
  { arbitrary: anyTrouble, weight: 4 },
);
const plan = anyPlan(deed);
type Steps = ReadonlyArray<{ readonly deed: Deed; readonly thenSeconds: number }>;

const NODES = 3;

const base: Partial<ServiceSpec> = {
  TaskTemplate: { RestartPolicy: { Delay: seconds(1) }, Resources: { Reservations: { NanoCPUs: 1e9 } } },
};

function perform(world: World, id: ServiceId, step: Deed): void {
  if (step.kind === 'again')
    world.updateService(id, (spec) => ({ ...spec, Labels: { n: `${spec.Labels?.n ?? ''}+` } }));
  else if (step.kind === 'numbers') {
    const { Mode } = job(step.completions, step.concurrent);
    const isOther = world.service(id).Spec.Mode?.GlobalJob !== undefined || Mode === undefined;
    if (!isOther) world.updateService(id, (spec) => ({ ...spec, Mode }));
  } else befall(world, id, step);
}

/** Plays the steps, ends all trouble and gives the job the time that it needs. What holds at each moment, the world checks. */
function play(spec: ServiceSpec, steps: Steps, seed: number) {
  const world = new World(seed);
  world.agents.behave('web:1', { endsAfterMs: 3_000 });
  world.addNodes(NODES, { cpus: 2 });
  const { ID } = world.createService(spec);
  for (const { deed: step, thenSeconds } of steps) {
    perform(world, ID, step);
    world.run(thenSeconds);
  }
  recover(world);
  return { world, service: world.service(ID) };
}

function assertDone(world: World, service: Service, wanted: number): void {
  const tasks = world.tasks(service.ID);
  const done = tasks.filter((task) => isOfRun(service, task) && task.Status.State === 'complete');
  const places = new Set(done.map((task) => slotKey(task.ServiceID, placeOf(task))));
  assert(places.size === wanted, 'as many completions as wanted', { wanted, events: world.events });
  assert(world.live(service.ID).length === 0, 'nothing more is wanted', { events: world.events });
  const isOver = tasks.every(({ Status }) => isTerminal(Status.State));
  assert(isOver, 'nothing runs on', { events: world.events });
}

test('whatever happens, a replicated job comes to its completions, and no more at once than it may', () => {
  fc.assert(
    fc.property(plan, fc.nat(1000), (steps, seed) => {
      const { world, service } = play(job(5, 2, base), steps, seed);
      assertDone(world, service, Number(service.Spec.Mode?.ReplicatedJob?.TotalCompletions));
    }),
    {
      numRuns: 150,
      // A run is given up before the order to give up the one before it is committed.
      examples: [
        [
          [
            { deed: { kind: 'drain', node: 0 }, thenSeconds: 0 },
            { deed: { kind: 'conflicts', oneIn: 3 }, thenSeconds: 0 },
            { deed: { kind: 'numbers', completions: 1, concurrent: 1 }, thenSeconds: 0 },
            { deed: { kind: 'again' }, thenSeconds: 0 },
          ],
          99,
        ],
      ],
    },
  );
});

test('whatever happens, a global job comes to one completion on each node', () => {
  fc.assert(
    fc.property(plan, fc.nat(1000), (steps, seed) => {
      const { world, service } = play(globalJob(base), steps, seed);
      assertDone(world, service, NODES);
    }),
    { numRuns: 150 },
  );
});

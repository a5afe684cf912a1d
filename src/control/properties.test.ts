// @slow

import * as fc from 'fast-check';
import { test } from 'vitest';
import { anyFault, anyPlan, type Fault, injectFault, recover } from '../../test/support/control/faults.ts';
import { globalWeb, toImageWith, toReplicas, web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';
import { randomCases } from '../../test/support/tier.ts';
import { assert } from '../base/index.ts';
import type { ServiceId, ServiceSpec } from '../model/index.ts';
import { isDirty } from './index.ts';
import { LARGE_SERVICE_REPLICAS } from './replicas/tasks/index.ts';

type Action =
  | { readonly kind: 'scale'; readonly to: number }
  | { readonly kind: 'image'; readonly version: number; readonly parallelism: number; readonly startFirst: boolean }
  | Fault;

const anyAction: fc.Arbitrary<Action> = fc.oneof(
  fc.record({ kind: fc.constant('scale' as const), to: fc.nat(8) }),
  fc.record({
    kind: fc.constant('image' as const),
    version: fc.integer({ min: 1, max: 3 }),
    parallelism: fc.nat(3),
    startFirst: fc.boolean(),
  }),
  { arbitrary: anyFault, weight: 4 },
);
const plan = anyPlan(anyAction);

function perform(world: World, id: ServiceId, step: Action): void {
  if (step.kind === 'scale') world.updateService(id, toReplicas(step.to));
  else if (step.kind === 'image') {
    const Order = step.startFirst ? 'start-first' : 'stop-first';
    const config = { Parallelism: step.parallelism, Order } as const;
    world.updateService(id, toImageWith(`web:${step.version}`, config));
  } else injectFault(world, id, step);
}

/** Clears all faults, and resumes an update that a task failure paused by submitting a new spec. */
function settle(world: World, id: ServiceId): void {
  recover(world);
  if (world.service(id).UpdateStatus?.State !== 'paused') return;
  world.updateService(id, (spec) => ({ ...spec, Labels: { done: 'yes' } }));
  world.run(200);
}

const image = (version: number, thenSeconds: number): { action: Action; thenSeconds: number } => ({
  action: { kind: 'image', version, parallelism: 0, startFirst: false },
  thenSeconds,
});

const NODES = 3;

const base: Partial<ServiceSpec> = { TaskTemplate: { Resources: { Reservations: { NanoCPUs: 1e9 } } } };

test.each([
  ['a small service', 0, 150],
  // Slot state is cached for large services instead of being recomputed.
  ['a large service', LARGE_SERVICE_REPLICAS, 10],
])(
  '%s converges to one up-to-date task per slot after any sequence of actions and faults',
  async (_which, minReplicas, numRuns) => {
    await fc.assert(
      fc.property(plan, fc.nat(1000), (steps, seed) => {
        const world = new World(seed);
        world.addNodes(NODES, { cpus: 4 + minReplicas });
        const { ID } = world.createService(web(minReplicas + 3, base));
        for (const { action: step, thenSeconds } of steps) {
          perform(world, ID, step.kind === 'scale' ? { ...step, to: minReplicas + step.to } : step);
          world.run(thenSeconds);
        }
        settle(world, ID);
        const service = world.service(ID);
        const desired = Number(service.Spec.Mode?.Replicated?.Replicas);
        const running = world.running(ID).filter((task) => task.DesiredState === 'running');
        const image = service.Spec.TaskTemplate?.ContainerSpec?.Image;
        const images = running.map(
          (task) => world.view.template(ID, task.Internal.SpecVersion)?.Spec.ContainerSpec?.Image,
        );
        assert(running.length === desired, 'the running task count must match the replica count', {
          desired,
          events: world.events,
        });
        assert(new Set(running.map(({ Slot }) => Slot)).size === desired, 'each slot must have one running task', {
          desired,
        });
        assert(
          images.every((each) => each === image),
          'all tasks must use the current image',
          { image, images, events: world.events },
        );
        assert(world.live(ID).length === desired, 'there must be no extra live tasks', { events: world.events });
      }),
      {
        numRuns: randomCases(numRuns),
        // The spec alternates between two versions while tasks of the first are still stopping.
        examples: [
          [[image(1, 0), image(2, 7), image(1, 0), image(2, 0)], 0],
          // A pending task is assigned, but the assignment is not committed.
          [
            [
              { action: { kind: 'drain', node: 0 }, thenSeconds: 0 },
              { action: { kind: 'drain', node: 1 }, thenSeconds: 0 },
              { action: { kind: 'scale', to: 5 }, thenSeconds: 7 },
              { action: { kind: 'conflicts', oneIn: 2 }, thenSeconds: 0 },
              { action: { kind: 'end', task: 0, exitCode: 0 }, thenSeconds: 0 },
            ],
            125,
          ],
          // The removal of a pending task is not committed, and other slots are removed instead.
          [
            [
              { action: { kind: 'scale', to: 1 }, thenSeconds: 0 },
              { action: { kind: 'drain', node: 0 }, thenSeconds: 0 },
              { action: { kind: 'image', version: 2, parallelism: 0, startFirst: true }, thenSeconds: 0 },
              { action: { kind: 'drain', node: 2 }, thenSeconds: 7 },
              { action: { kind: 'scale', to: 1 }, thenSeconds: 1 },
              { action: { kind: 'scale', to: 7 }, thenSeconds: 0.3 },
              { action: { kind: 'image', version: 1, parallelism: 3, startFirst: false }, thenSeconds: 7 },
              { action: { kind: 'conflicts', oneIn: 3 }, thenSeconds: 7 },
              { action: { kind: 'scale', to: 3 }, thenSeconds: 7 },
            ],
            994,
          ],
          // A stopped task cannot be replaced because the write is rejected, but the update must still replace it.
          [
            [
              { action: { kind: 'unwritable', count: 1 }, thenSeconds: 1 },
              { action: { kind: 'end', task: 0, exitCode: 0 }, thenSeconds: 0 },
              { action: { kind: 'image', version: 2, parallelism: 0, startFirst: true }, thenSeconds: 0 },
              image(1, 0),
            ],
            0,
          ],
        ],
      },
    );
  },
);

test('a global service converges to one up-to-date task per node after any sequence of actions and faults', async () => {
  await fc.assert(
    fc.property(plan, fc.nat(1000), (steps, seed) => {
      const world = new World(seed);
      world.addNodes(NODES, { cpus: 4 });
      const { ID } = world.createService(globalWeb(base));
      for (const { action: step, thenSeconds } of steps) {
        if (step.kind !== 'scale') perform(world, ID, step);
        world.run(thenSeconds);
      }
      settle(world, ID);
      const live = world.live(ID);
      assert(live.length === NODES, 'the live task count must match the node count', { events: world.events });
      assert(new Set(live.map(({ NodeID }) => NodeID)).size === NODES, 'each node must have one task', {
        events: world.events,
      });
      assert(
        live.every(({ Status }) => Status.State === 'running'),
        'all tasks must be running',
        { events: world.events },
      );
      assert(
        !live.some((task) => isDirty(world.view, world.service(ID), task)),
        'all tasks must match the current spec',
        {
          events: world.events,
        },
      );
    }),
    {
      numRuns: randomCases(150),
      // A start-first replacement exits on a paused node before it takes over, and the node becomes active before the
      // update ends.
      examples: [
        [
          [
            { action: { kind: 'unwritable', count: 1 }, thenSeconds: 0 },
            { action: { kind: 'unwritable', count: 3 }, thenSeconds: 0 },
            { action: { kind: 'image', version: 2, parallelism: 0, startFirst: true }, thenSeconds: 7 },
            { action: { kind: 'pause', node: 2 }, thenSeconds: 0 },
            { action: { kind: 'end', task: 5, exitCode: 0 }, thenSeconds: 0 },
          ],
          2,
        ],
      ],
    },
  );
});

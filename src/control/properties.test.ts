import fc from 'fast-check';
import { test } from 'vitest';
import { anyPlan, anyTrouble, befall, recover, type Trouble } from '../../test/support/control/faults.ts';
import { globalWeb, toImageWith, toReplicas, web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';
import { assert } from '../base/index.ts';
import type { ServiceId, ServiceSpec } from '../model/index.ts';
import { isDirty } from './index.ts';
import { LARGE_SERVICE } from './tasks/index.ts';

type Deed =
  | { readonly kind: 'scale'; readonly to: number }
  | { readonly kind: 'image'; readonly version: number; readonly parallelism: number; readonly startFirst: boolean }
  | Trouble;

const deed: fc.Arbitrary<Deed> = fc.oneof(
  fc.record({ kind: fc.constant('scale' as const), to: fc.nat(8) }),
  fc.record({
    kind: fc.constant('image' as const),
    version: fc.integer({ min: 1, max: 3 }),
    parallelism: fc.nat(3),
    startFirst: fc.boolean(),
  }),
  { arbitrary: anyTrouble, weight: 4 },
);
const plan = anyPlan(deed);

function perform(world: World, id: ServiceId, step: Deed): void {
  if (step.kind === 'scale') world.updateService(id, toReplicas(step.to));
  else if (step.kind === 'image') {
    const Order = step.startFirst ? 'start-first' : 'stop-first';
    const config = { Parallelism: step.parallelism, Order } as const;
    world.updateService(id, toImageWith(`web:${step.version}`, config));
  } else befall(world, id, step);
}

/** All trouble is over; a roll-out that an end paused is taken up by any new spec. */
function settle(world: World, id: ServiceId): void {
  recover(world);
  if (world.service(id).UpdateStatus?.State !== 'paused') return;
  world.updateService(id, (spec) => ({ ...spec, Labels: { done: 'yes' } }));
  world.run(200);
}

const image = (version: number, thenSeconds: number): { deed: Deed; thenSeconds: number } => ({
  deed: { kind: 'image', version, parallelism: 0, startFirst: false },
  thenSeconds,
});

const NODES = 3;

const base: Partial<ServiceSpec> = { TaskTemplate: { Resources: { Reservations: { NanoCPUs: 1e9 } } } };

test.each([
  ['the service', 0, 150],
  // What is known of those is kept, not read anew.
  ['a large service', LARGE_SERVICE, 10],
])('whatever happens, %s comes to its number of tasks of its spec, one a slot', (_which, atLeast, numRuns) => {
  fc.assert(
    fc.property(plan, fc.nat(1000), (steps, seed) => {
      const world = new World(seed);
      world.addNodes(NODES, { cpus: 4 + atLeast });
      const { ID } = world.createService(web(atLeast + 3, base));
      for (const { deed: step, thenSeconds } of steps) {
        perform(world, ID, step.kind === 'scale' ? { ...step, to: atLeast + step.to } : step);
        world.run(thenSeconds);
      }
      settle(world, ID);
      const service = world.service(ID);
      const wanted = Number(service.Spec.Mode?.Replicated?.Replicas);
      const running = world.running(ID).filter((task) => task.DesiredState === 'running');
      const image = service.Spec.TaskTemplate?.ContainerSpec?.Image;
      const images = running.map(
        (task) => world.view.template(ID, task.Internal.SpecVersion)?.Spec.ContainerSpec?.Image,
      );
      assert(running.length === wanted, 'as many as wanted', { wanted, events: world.events });
      assert(new Set(running.map(({ Slot }) => Slot)).size === wanted, 'one a slot', { wanted });
      assert(
        images.every((each) => each === image),
        'all of the current image',
        { image, images, events: world.events },
      );
      assert(world.live(ID).length === wanted, 'none left over', { events: world.events });
    }),
    {
      numRuns,
      // Back and forth between two specs while the first is still being stopped.
      examples: [
        [[image(1, 0), image(2, 7), image(1, 0), image(2, 0)], 0],
        // One that waits gets a place, which is not committed.
        [
          [
            { deed: { kind: 'drain', node: 0 }, thenSeconds: 0 },
            { deed: { kind: 'drain', node: 1 }, thenSeconds: 0 },
            { deed: { kind: 'scale', to: 5 }, thenSeconds: 7 },
            { deed: { kind: 'conflicts', oneIn: 2 }, thenSeconds: 0 },
            { deed: { kind: 'end', task: 0, exitCode: 0 }, thenSeconds: 0 },
          ],
          125,
        ],
        // One that waits is removed, which is not committed, and other slots are given up in its stead.
        [
          [
            { deed: { kind: 'scale', to: 1 }, thenSeconds: 0 },
            { deed: { kind: 'drain', node: 0 }, thenSeconds: 0 },
            { deed: { kind: 'image', version: 2, parallelism: 0, startFirst: true }, thenSeconds: 0 },
            { deed: { kind: 'drain', node: 2 }, thenSeconds: 7 },
            { deed: { kind: 'scale', to: 1 }, thenSeconds: 1 },
            { deed: { kind: 'scale', to: 7 }, thenSeconds: 0.3 },
            { deed: { kind: 'image', version: 1, parallelism: 3, startFirst: false }, thenSeconds: 7 },
            { deed: { kind: 'conflicts', oneIn: 3 }, thenSeconds: 7 },
            { deed: { kind: 'scale', to: 3 }, thenSeconds: 7 },
          ],
          994,
        ],
        // What ended is not replaced, for that can't be written, and has to make way for a roll-out all the same.
        [
          [
            { deed: { kind: 'unwritable', count: 1 }, thenSeconds: 1 },
            { deed: { kind: 'end', task: 0, exitCode: 0 }, thenSeconds: 0 },
            { deed: { kind: 'image', version: 2, parallelism: 0, startFirst: true }, thenSeconds: 0 },
            image(1, 0),
          ],
          0,
        ],
      ],
    },
  );
});

test('a global service comes to one task of its spec on each node, whatever happens and is lost', () => {
  fc.assert(
    fc.property(plan, fc.nat(1000), (steps, seed) => {
      const world = new World(seed);
      world.addNodes(NODES, { cpus: 4 });
      const { ID } = world.createService(globalWeb(base));
      for (const { deed: step, thenSeconds } of steps) {
        if (step.kind !== 'scale') perform(world, ID, step);
        world.run(thenSeconds);
      }
      settle(world, ID);
      const live = world.live(ID);
      assert(live.length === NODES, 'as many as nodes', { events: world.events });
      assert(new Set(live.map(({ NodeID }) => NodeID)).size === NODES, 'one a node', { events: world.events });
      assert(
        live.every(({ Status }) => Status.State === 'running'),
        'all run',
        { events: world.events },
      );
      assert(!live.some((task) => isDirty(world.view, world.service(ID), task)), 'of its spec', {
        events: world.events,
      });
    }),
    {
      numRuns: 150,
      // A new task ends on a paused node before its hand-over, which is active again before the roll-out is over.
      examples: [
        [
          [
            { deed: { kind: 'unwritable', count: 1 }, thenSeconds: 0 },
            { deed: { kind: 'unwritable', count: 3 }, thenSeconds: 0 },
            { deed: { kind: 'image', version: 2, parallelism: 0, startFirst: true }, thenSeconds: 7 },
            { deed: { kind: 'pause', node: 2 }, thenSeconds: 0 },
            { deed: { kind: 'end', task: 5, exitCode: 0 }, thenSeconds: 0 },
          ],
          2,
        ],
      ],
    },
  );
});

import { compareStates, type ServiceId, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { mayStartFirst, placeText, tasksOfPlace } from './slots.ts';

/** How long both tasks of a hand-over may be wanted once the newer runs. */
const HANDOVER = ms(20_000);

/** A slot has at most one task that is desired running, or two in a start-first hand-over, of which the older goes once the newer runs. */
export const oneTaskPerSlot: Invariant = {
  name: 'one-task-per-slot',
  about: 'a slot has one task desired running, or two in a start-first hand-over that ends',
  observe: (world) => {
    const handovers: Handovers = { places: new Map(), services: new Set() };
    return {
      // What was written just before a manager ended is told of by no commit.
      served: (_, view) => {
        for (const service of view.list('service')) if (mayStartFirst(service)) handovers.services.add(service.ID);
      },
      committed: ({ changes }, view) => {
        for (const changed of changes) {
          // A roll-back drops the spec that began the hand-over: what was once allowed goes on.
          if (changed.table === 'service' && changed.after !== undefined && mayStartFirst(changed.after))
            handovers.services.add(changed.after.ID);
        }
        for (const changed of changes) {
          if (changed.table !== 'task' || changed.after?.DesiredState !== 'running') continue;
          checkPlace(world, view, changed.after, handovers);
        }
      },
      looked: (view) => {
        if (view === undefined) return;
        for (const [place, { task, since }] of handovers.places) {
          const { wanted, isOver } = handoverOf(view, task);
          if (wanted < 2 || !isOver) handovers.places.delete(place);
          else if (world.timeline.now - Math.max(since, world.calmSince()) > HANDOVER)
            world.fail('one-task-per-slot', `${place}: the newer task runs and the older one is not stopped`);
        }
      },
    };
  },
};

interface Handovers {
  readonly places: Map<string, { readonly task: Task; readonly since: number }>;
  /** Services that have ever been allowed to start first. */
  readonly services: Set<ServiceId>;
}

function checkPlace(world: World, view: View, task: Task, handovers: Handovers): void {
  const { wanted, isOver } = handoverOf(view, task);
  if (wanted < 2) return;
  const place = placeText(view, task);
  const most = handovers.services.has(task.ServiceID) ? 2 : 1;
  if (view.get('service', task.ServiceID) !== undefined && wanted > most)
    world.fail('one-task-per-slot', `${place} has ${wanted} tasks desired running, at most ${most} may be`);
  world.count('branch two tasks of a slot run');
  if (isOver && !handovers.places.has(place)) handovers.places.set(place, { task, since: world.timeline.now });
}

/**
 * How many are wanted, and whether the one that is to stay runs already: the newest of the service's spec. After a roll-back that may be an
 * older task than the one that has to go, and still wait for room. One that is about to leave a drained node does not stay, whatever its spec.
 */
function handoverOf(view: View, task: Task): { readonly wanted: number; readonly isOver: boolean } {
  const wanted = tasksOfPlace(view, task).filter(({ DesiredState }) => DesiredState === 'running');
  const specVersion = view.get('service', task.ServiceID)?.Internal.SpecVersion;
  const ofSpec = wanted.filter(
    ({ Internal }) => Internal.SpecVersion === specVersion && Internal.LeaveBy === undefined,
  );
  let newest: Task | undefined;
  for (const one of ofSpec.length > 0 ? ofSpec : wanted)
    if (newest === undefined || one.Version.Index > newest.Version.Index) newest = one;
  return { wanted: wanted.length, isOver: newest !== undefined && compareStates(newest.Status.State, 'running') === 0 };
}

import { canarySize, type ServiceId } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

/** Checks that a new version reaches no more replicas than its canary allows until it is promoted. */
export const canariesStaySmall: Invariant = {
  name: 'canaries-stay-small',
  description: 'before a promotion, no more replicas have a task of the new version than the canary allows',
  observe: (world) => ({
    onCommit: ({ changes }, view) => {
      const affected = new Set<ServiceId>();
      for (const { table, before, after } of changes) {
        if (table === 'task' && before === undefined && after !== undefined) affected.add(after.ServiceID);
        if (table !== 'service' || after === undefined) continue;
        if (after.Internal.Canary?.IsWaiting && !before?.Internal.Canary?.IsWaiting) world.count('branch canary waits');
        if (before?.Internal.Canary && !after.Internal.Canary && after.Version.Index === before.Version.Index)
          world.count('branch canary promoted');
      }
      for (const id of affected) checkCanarySize(world, view, id);
    },
  }),
};

function checkCanarySize(world: World, view: View, id: ServiceId): void {
  const service = view.get('service', id);
  if (service?.Internal.Canary === undefined) return;
  // A task from before the current spec may belong to an earlier, larger canary.
  const created = [...view.tasksOfService(id)].filter(({ Version }) => Version.Index > service.Version.Index);
  const isNew = created.filter(({ Internal }) => Internal.SpecVersion === service.Internal.SpecVersion);
  if (isNew.length < created.length) world.count('branch stable task created during a canary');
  const replicas = new Set(isNew.map(({ Slot }) => Slot)).size;
  const allowed = canarySize(service.Spec) ?? 0;
  if (replicas > allowed)
    world.fail(
      'canaries-stay-small',
      `${replicas} replicas of ${service.Spec.Name} have the new version, but its canary allows ${allowed}`,
    );
}

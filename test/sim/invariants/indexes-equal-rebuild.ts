import type { Service, Task } from '../../../src/model/index.ts';
import { templateKey, type View } from '../../../src/store/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

/** Commits between two rebuilds: each walks the whole store. */
const EVERY = 150;

/** The store's indexes show what a scan of its tables finds, and templates are those that something names. */
export const indexesEqualRebuild: Invariant = {
  name: 'indexes-equal-rebuild',
  about: 'every index of the store shows what a scan of its tables finds',
  observe: (world) => {
    let commits = 0;
    return {
      committed: (_commit, view) => {
        if (++commits % EVERY === 0) compare(world, view);
      },
      served: (_before, view) => compare(world, view),
    };
  },
};

function compare(world: World, view: View): void {
  const expect = (
    what: string,
    found: Iterable<{ readonly ID: string }>,
    scanned: readonly { readonly ID: string }[],
  ) => {
    const shown = idsOf(found);
    const wanted = idsOf(scanned);
    if (shown !== wanted) world.fail('indexes-equal-rebuild', `${what}: the index has ${shown}, the table ${wanted}`);
  };
  const tasks = [...view.list('task')];
  const services = [...view.list('service')];
  for (const [id, own] of groups(tasks, ({ ServiceID }) => ServiceID)) {
    expect(`tasks of service ${id}`, view.tasksOfService(id), own);
    for (const [slot, inSlot] of groups(own, ({ Slot }) => Slot))
      expect(`tasks of slot ${id} ${slot}`, view.tasksOfSlot(id, slot), inSlot);
  }
  for (const { ID } of view.list('node'))
    expect(
      `tasks of node ${ID}`,
      view.tasksOfNode(ID),
      tasks.filter(({ NodeID }) => NodeID === ID),
    );
  for (const [id, waiting] of groups(tasks, ({ Internal }) => Internal.StartAfter))
    if (id !== undefined) expect(`tasks waiting for ${id}`, view.find('task', 'startAfter', id), waiting);
  for (const service of services)
    expect(`services named ${service.Spec.Name}`, view.byName('service', service.Spec.Name ?? ''), [service]);
  compareTemplates(world, view, services, tasks);
}

function compareTemplates(world: World, view: View, services: readonly Service[], tasks: readonly Task[]): void {
  const named = new Set<string>();
  for (const { ID, Internal } of services) {
    named.add(templateKey(ID, Internal.SpecVersion));
    if (Internal.PreviousSpecVersion !== undefined) named.add(templateKey(ID, Internal.PreviousSpecVersion));
  }
  for (const { ServiceID, Internal } of tasks) named.add(templateKey(ServiceID, Internal.SpecVersion));
  const missing = [...named].find((key) => view.get('template', key) === undefined);
  if (missing !== undefined) world.fail('indexes-equal-rebuild', `template ${missing} is named and not there`);
  if (view.count('template') > named.size)
    world.fail('indexes-equal-rebuild', `${view.count('template')} templates, ${named.size} are named`);
}

function idsOf(objects: Iterable<{ readonly ID: string }>): string {
  return [...objects]
    .map(({ ID }) => ID)
    .sort()
    .join(' ');
}

function groups<T, K>(items: readonly T[], keyOf: (item: T) => K): ReadonlyMap<K, T[]> {
  const found = new Map<K, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    const group = found.get(key);
    if (group === undefined) found.set(key, [item]);
    else group.push(item);
  }
  return found;
}

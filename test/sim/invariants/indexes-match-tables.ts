import type { Service, Task } from '../../../src/model/index.ts';
import { templateKey, type View } from '../../../src/store/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

/** Number of commits between two checks. Each check scans the whole store. */
const CHECK_INTERVAL_COMMITS = 150;

/** Checks that the store's indexes match a scan of its tables, and that exactly the referenced templates are stored. */
export const indexesMatchTables: Invariant = {
  name: 'indexes-match-tables',
  description: 'every store index matches a scan of its table',
  observe: (world) => {
    let commits = 0;
    return {
      onCommit: (_commit, view) => {
        if (++commits % CHECK_INTERVAL_COMMITS === 0) compare(world, view);
      },
      onLeaderServing: (_before, view) => compare(world, view),
    };
  },
};

function compare(world: World, view: View): void {
  const expect = (
    label: string,
    found: Iterable<{ readonly ID: string }>,
    scanned: readonly { readonly ID: string }[],
  ) => {
    const indexedIds = idsOf(found);
    const scannedIds = idsOf(scanned);
    if (indexedIds !== scannedIds)
      world.fail('indexes-match-tables', `${label}: the index has ${indexedIds}, but the table has ${scannedIds}`);
  };
  const tasks = [...view.list('task')];
  const services = [...view.list('service')];
  for (const [id, serviceTasks] of groupBy(tasks, ({ ServiceID }) => ServiceID)) {
    expect(`tasks of service ${id}`, view.tasksOfService(id), serviceTasks);
    for (const [slot, inSlot] of groupBy(serviceTasks, ({ Slot }) => Slot))
      expect(`tasks of slot ${id} ${slot}`, view.tasksOfSlot(id, slot), inSlot);
  }
  for (const { ID } of view.list('node'))
    expect(
      `tasks of node ${ID}`,
      view.tasksOfNode(ID),
      tasks.filter(({ NodeID }) => NodeID === ID),
    );
  for (const [id, waiting] of groupBy(tasks, ({ Internal }) => Internal.StartAfter))
    if (id !== undefined) expect(`tasks waiting for ${id}`, view.find('task', 'startAfter', id), waiting);
  for (const service of services)
    expect(`services named ${service.Spec.Name}`, view.byName('service', service.Spec.Name ?? ''), [service]);
  compareTemplates(world, view, services, tasks);
}

function compareTemplates(world: World, view: View, services: readonly Service[], tasks: readonly Task[]): void {
  const referenced = new Set<string>();
  for (const { ID, Internal } of services) {
    referenced.add(templateKey(ID, Internal.SpecVersion));
    if (Internal.PreviousSpecVersion !== undefined) referenced.add(templateKey(ID, Internal.PreviousSpecVersion));
  }
  for (const { ServiceID, Internal } of tasks) referenced.add(templateKey(ServiceID, Internal.SpecVersion));
  const missing = [...referenced].find((key) => view.get('template', key) === undefined);
  if (missing !== undefined) world.fail('indexes-match-tables', `template ${missing} is referenced but missing`);
  if (view.count('template') > referenced.size)
    world.fail(
      'indexes-match-tables',
      `the store has ${view.count('template')} templates, but only ${referenced.size} are referenced`,
    );
}

function idsOf(objects: Iterable<{ readonly ID: string }>): string {
  return [...objects]
    .map(({ ID }) => ID)
    .sort()
    .join(' ');
}

function groupBy<T, K>(items: readonly T[], keyOf: (item: T) => K): ReadonlyMap<K, T[]> {
  const found = new Map<K, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    const group = found.get(key);
    if (group === undefined) found.set(key, [item]);
    else group.push(item);
  }
  return found;
}

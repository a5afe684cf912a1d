import { hasHttpRoutes, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { imageKindOf } from '../world/images.ts';
import type { Invariant } from './invariant.ts';

/** Checks what must hold when a stop-first update stops a running task. */
export const stopsArePrepared: Invariant = {
  name: 'stops-are-prepared',
  description:
    'an update stops a running task first only after the new image has arrived, and requests wait for the new task',
  observe: (world) => ({
    onCommit: ({ changes }, view) => {
      const stopped = changes.flatMap(({ table, before, after }) =>
        table === 'task' && before?.DesiredState === 'running' && after?.DesiredState === 'shutdown' ? after : [],
      );
      for (const { table, before, after: created } of changes) {
        if (table !== 'task' || before !== undefined || !created?.Internal.ByUpdate) continue;
        const old = stopped.find(({ ID, Status }) => ID === created.Internal.StartAfter && Status.State === 'running');
        const problem = old && findProblem(view, old, created);
        if (problem) world.fail('stops-are-prepared', `task ${old.ID} was stopped for ${created.ID}, ${problem}`);
      }
    },
  }),
};

function findProblem(view: View, old: Task, replacement: Task): string | undefined {
  const templateOf = ({ ServiceID, Internal }: Task) => view.template(ServiceID, Internal.SpecVersion);
  const [before, after = ''] = [old, replacement].map((task) => templateOf(task)?.Spec.ContainerSpec?.Image);
  const hasRoutes = hasHttpRoutes(view.get('service', old.ServiceID)?.Spec.Labels);
  if (hasRoutes && !replacement.Internal.IsPlanned) return 'for which no request waits';
  if (before === after || view.get('node', old.NodeID ?? '')?.Status.State !== 'ready') return undefined;
  const { Preparation } = old.Internal;
  if (Preparation?.State !== 'done') return 'whose image had not been fetched';
  return Preparation.NodeID !== undefined && imageKindOf(after) === 'missing'
    ? 'whose image does not exist'
    : undefined;
}

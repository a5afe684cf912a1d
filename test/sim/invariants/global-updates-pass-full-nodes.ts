import { type Service, serviceModeKind, type Task, updatePolicy } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import { isDesired } from './capacity.ts';
import type { Invariant } from './invariant.ts';

/** How long the leader may take to continue an update after its delay and monitor period, in milliseconds. */
const CONTINUES_WITHIN_MS = 10_000;

/** Checks that a global update does not wait for a node on which the service was pending before the update. */
export const globalUpdatesPassFullNodes: Invariant = {
  name: 'global-updates-pass-full-nodes',
  description: 'a global update continues past the nodes that had no room for the service when it started',
  observe: (world) => {
    const updates = new Map<string, { version: number; fullNodes: ReadonlySet<unknown>; changedAt: Micros }>();
    return {
      onCommit: ({ changes }, view) => {
        const changedAt = world.timeline.now;
        for (const { table, before, after } of changes) {
          const update = table === 'task' ? updates.get(after?.ServiceID ?? '') : undefined;
          if (update !== undefined) update.changedAt = changedAt;
          if (table !== 'service' || after === undefined || serviceModeKind(after.Spec) !== 'global') continue;
          if (before?.Version.Index === after.Version.Index) continue;
          const slots = Map.groupBy(desiredTasks(view, after), ({ NodeID }) => NodeID);
          const fullNodes = new Set([...slots].filter(([, tasks]) => tasks.every(isPending)).map(([id]) => id));
          updates.set(after.ID, { version: after.Version.Index, fullNodes, changedAt });
        }
      },
      onTick: (view) => {
        if (view === undefined) return;
        for (const [id, { version, fullNodes, changedAt }] of updates) {
          const service = view.get('service', id);
          if (service?.Version.Index !== version || service.UpdateStatus?.State !== 'updating') continue;
          const tasks = desiredTasks(view, service);
          const waiting = tasks.filter(({ Status }) => Status.State !== 'running');
          if (waiting.length === 0 || waiting.length === tasks.length) continue;
          if (!waiting.every((task) => isPending(task) && fullNodes.has(task.NodeID))) continue;
          const { delayMs, monitorMs } = updatePolicy(service.Spec);
          const stalledFor = world.timeline.now - Math.max(changedAt, world.faultFreeSince());
          if (stalledFor > ms(delayMs + monitorMs + CONTINUES_WITHIN_MS))
            world.fail('global-updates-pass-full-nodes', `the update of ${service.Spec.Name} waits for a full node`);
        }
      },
    };
  },
};

function desiredTasks(view: View, { ID }: Service): readonly Task[] {
  return [...view.tasksOfService(ID)].filter(isDesired);
}

function isPending({ Status }: Task): boolean {
  return Status.State === 'pending';
}

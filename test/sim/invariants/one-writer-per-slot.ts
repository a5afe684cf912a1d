import { isExclusive, TASK_ID_LABEL } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { Host } from '../world/host.ts';
import type { Invariant } from './invariant.ts';
import { slotName } from './slots.ts';

/**
 * Checks the containers themselves, whatever the store says about them. It excuses nothing, so a plan with exclusive services must
 * inject only the faults that the stateful services guide allows.
 */
export const oneWriterPerSlot: Invariant = {
  name: 'one-writer-per-slot',
  description: 'a slot of a service with ruche.unreachable.action=stop never has two running containers',
  observe: (world) => {
    /** The slot of each exclusive task. It stays known after the task has been deleted. */
    const slots = new Map<string, { readonly key: string; readonly name: string }>();
    const lastWriters = new Map<string, { readonly host: Host; readonly containerId: string }>();
    const learn = (view: View, taskId: string) => {
      const task = view.get('task', taskId);
      if (task === undefined || slots.has(taskId)) return;
      if (isExclusive(view.get('service', task.ServiceID)?.Spec.Labels))
        slots.set(taskId, { key: `${task.ServiceID}#${task.Slot}`, name: slotName(view, task) });
    };
    return {
      onCommit: ({ changes }, view) => {
        for (const { table, id } of changes) if (table === 'task') learn(view, id);
      },
      onLeaderServing: (_before, view) => {
        for (const { ID } of view.list('task')) learn(view, ID);
      },
      onContainerEvent: (host, { kind, id, labels }) => {
        const slot = slots.get(labels[TASK_ID_LABEL] ?? '');
        if (kind !== 'started' || slot === undefined) return;
        const last = lastWriters.get(slot.key);
        lastWriters.set(slot.key, { host, containerId: id });
        if (last === undefined || (last.host === host && last.containerId === id)) return;
        if (last.host.engine.container(last.containerId)?.inspect().State.Running)
          world.fail('one-writer-per-slot', `${slot.name} started on ${host.name} while it ran on ${last.host.name}`);
      },
    };
  },
};

import { TASK_ID_LABEL } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { OVERLAPPER } from '../workload/data.ts';
import type { Host } from '../world/host.ts';
import type { Invariant } from './invariant.ts';
import { isFenced, slotName } from './slots.ts';

/**
 * Checks the containers themselves, whatever the store says about them. It excuses no fault, so a plan with exclusive services must
 * inject only those that the stateful services guide allows.
 */
export const oneWriterPerSlot: Invariant = {
  name: 'one-writer-per-slot',
  description:
    'a slot of a service with ruche.unreachable.action=stop or a network volume never has two running containers, except on one host if it starts first',
  observe: (world) => {
    /** The slot of each exclusive task. It stays known after the task has been deleted. */
    const slots = new Map<string, { readonly key: string; readonly name: string }>();
    const writers = new Map<string, ReadonlyArray<{ readonly host: Host; readonly containerId: string }>>();
    const learn = (view: View, taskId: string) => {
      const task = view.get('task', taskId);
      if (task === undefined || slots.has(taskId)) return;
      if (isFenced(view, task))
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
        const others = (writers.get(slot.key) ?? []).filter(
          (other) =>
            (other.host !== host || other.containerId !== id) &&
            other.host.engine.container(other.containerId)?.inspect().State.Running,
        );
        writers.set(slot.key, [...others, { host, containerId: id }]);
        const rival = others.find((other) => other.host !== host || !slot.name.includes(OVERLAPPER));
        if (rival !== undefined)
          world.fail('one-writer-per-slot', `${slot.name} started on ${host.name} while it ran on ${rival.host.name}`);
      },
    };
  },
};

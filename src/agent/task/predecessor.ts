import { dataNameOf, describeVolumes, isTerminal } from '../../model/index.ts';
import { agentError } from '../errors.ts';
import type { TaskEntry } from '../state/task-manager-state.ts';
import { isToBeRemoved, shouldRun } from './observe.ts';

type Entry = Pick<TaskEntry, 'task' | 'template' | 'machine'>;

/**
 * Returns the error for a task that must not start yet, because an earlier task on this node may still write to its required data.
 *
 * The scheduler waits for the predecessors that it knows. It does not know a task that was deleted or orphaned while this node was away,
 * or one that is missing from a restored state, and it does not wait on behalf of global tasks.
 */
export function predecessorError({ task }: Entry, entries: Iterable<Entry>): Error | undefined {
  if (task.Volumes === undefined) return undefined;
  for (const { task: other, template, machine } of entries) {
    const mayWrite = machine.container?.phase === 'running' || machine.step?.kind === 'start' || machine.needsInspect;
    if (other === task || !mayWrite || (shouldRun(machine) && !isTerminal(machine.status.State))) continue;
    const isSameSlot = other.ServiceID === task.ServiceID && other.Slot === task.Slot;
    if (!isSameSlot && !isToBeRemoved(machine)) continue;
    // A task of version 0.3 has no bindings.
    const mounts = template?.Spec.ContainerSpec?.Mounts ?? [];
    const names = other.Volumes?.map(({ Name }) => Name) ?? mounts.map(dataNameOf);
    const shared = task.Volumes.find(({ Name }) => names.includes(Name));
    if (shared !== undefined)
      return agentError('volume-unavailable', {
        reason: `task ${other.ID} has not stopped using ${describeVolumes([shared.Name])} yet`,
      });
  }
  return undefined;
}

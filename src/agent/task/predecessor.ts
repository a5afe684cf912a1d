import { dataNameOf, describeVolumes, isTerminal, type Mount, potentialDataMounts } from '../../model/index.ts';
import { agentError } from '../errors.ts';
import type { TaskEntry } from '../state/task-manager-state.ts';
import { isToBeRemoved, mayStillStart, shouldRun } from './observe.ts';

type Entry = Pick<TaskEntry, 'task' | 'template' | 'machine'>;

/**
 * Returns the error for a task that must not start yet, because an earlier task on this node may still write to its data.
 *
 * The scheduler waits for the predecessors that it knows. It does not know a task that was deleted or orphaned while this node was away,
 * or one that is missing from a restored state. It does not wait on behalf of global tasks, or for data that has no record.
 */
export function predecessorError(entry: Entry, entries: Iterable<Entry>): Error | undefined {
  const { task } = entry;
  if (task.Volumes === undefined && writableMounts(entry).length === 0) return undefined;
  const others = [...entries].filter((other) => other.task !== task);
  // A service that has been running beside another one is not its successor.
  const isNewHere = !others.some((other) => other.task.ServiceID === task.ServiceID && hasStarted(other));
  if (task.Volumes === undefined && !isNewHere) return undefined;
  for (const other of others.filter(isStopping)) {
    const name = task.Volumes === undefined ? findInheritedMount(entry, other) : findRequiredVolume(entry, other);
    if (name !== undefined)
      return agentError('volume-unavailable', {
        reason: `task ${other.task.ID} has not stopped using ${describeVolumes([name])} yet`,
      });
  }
  return undefined;
}

function isStopping({ machine }: Entry): boolean {
  const isStarting = machine.step?.kind === 'start' || mayStillStart(machine);
  const mayWrite = machine.container?.phase === 'running' || isStarting || machine.needsInspect;
  return mayWrite && (!shouldRun(machine) || isTerminal(machine.status.State));
}

function hasStarted({ machine: { container } }: Entry): boolean {
  return container !== undefined && container.phase !== 'created';
}

function findRequiredVolume({ task }: Entry, { task: other, template, machine }: Entry): string | undefined {
  const isSameSlot = other.ServiceID === task.ServiceID && other.Slot === task.Slot;
  if (!isSameSlot && !isToBeRemoved(machine)) return undefined;
  // A task lists no expected volumes if its mounts did not count as data when it was placed.
  const mounts = template?.Spec.ContainerSpec?.Mounts ?? [];
  const names = other.Volumes?.map(({ Name }) => Name) ?? mounts.map(dataNameOf);
  return task.Volumes?.find(({ Name }) => names.includes(Name))?.Name;
}

/** Recognizes a rename by `docker stack deploy --prune`, which creates the new service while the tasks of the old one are stopping. */
function findInheritedMount(entry: Entry, other: Entry): string | undefined {
  if (other.task.ServiceID === entry.task.ServiceID || !isToBeRemoved(other.machine)) return undefined;
  const written = writableMounts(other).map(dataNameOf);
  return writableMounts(entry)
    .map(dataNameOf)
    .find((name) => written.includes(name));
}

function writableMounts({ template }: Entry): readonly Mount[] {
  if (template?.Spec.ContainerSpec?.Mounts === undefined) return [];
  return potentialDataMounts({ Labels: template.ServiceLabels ?? {}, TaskTemplate: template.Spec });
}

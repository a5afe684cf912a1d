/** Compares where the volumes of a service are with where its label wants them: in the node's pool, or in plain directories. */
import {
  hasOperationEnded,
  hasSnapshots,
  isHostPath,
  locksOf,
  type Service,
  STACK_LABEL,
  stackOfClone,
  type Task,
  type VolumeOperation,
  type VolumeRecord,
  volumeLock,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isFinished, slotKeyOf } from '../../replicas/tasks/index.ts';
import { type ExpandedMount, isRejectedOn, mountsOfTask } from './mounts.ts';
import { listOperations } from './operations.ts';
import { isPooledByStack, placedVolumeOf } from './storage.ts';

export type ConversionState =
  | { readonly state: 'done' }
  /** The records are those of one node. */
  | { readonly state: 'due'; readonly records: readonly [VolumeRecord, ...VolumeRecord[]] }
  | { readonly state: 'running'; readonly operation: VolumeOperation }
  | { readonly state: 'failed'; readonly reason: string };

/** A volume enters the pool when a service with snapshots writes to it, and leaves when its stack has no such service. */
export function isMisplaced(view: View, record: VolumeRecord): boolean {
  const { Name, State, Claims, IsPooled } = record;
  // The volume of a clone shares its blocks with a snapshot, and is deleted soon.
  if (State === 'new' || isHostPath(Name) || stackOfClone(record.Stack) !== undefined) return false;
  const writers = Claims.flatMap(({ ServiceID }) => view.get('service', ServiceID)?.Spec ?? []);
  if (writers.some(hasSnapshots)) return !IsPooled;
  if (!IsPooled) return false;
  const volume = placedVolumeOf(view, record);
  return !writers.some(({ Labels }) => isPooledByStack(view, Labels?.[STACK_LABEL], volume));
}

function converts(operation: VolumeOperation, { NodeID, Name }: VolumeRecord): boolean {
  return operation.Spec.Source.Kind === 'conversion' && locksOf(operation).includes(volumeLock(NodeID, Name));
}

/** Each attempt can stop the tasks, so another one needs a change of a service that writes to the volume. */
function findAttempt(view: View, record: VolumeRecord): VolumeOperation | undefined {
  const changedAt = Math.max(
    ...record.Claims.map(({ ServiceID }) => view.get('service', ServiceID)?.Version.Index ?? 0),
  );
  const hasDirection = ({ Spec }: VolumeOperation) =>
    Spec.Volumes.some(({ Volume }) => Volume.Name === record.Name && Volume.IsPooled !== record.IsPooled);
  return listOperations(view).find(
    (operation) => converts(operation, record) && hasDirection(operation) && operation.Version.Index > changedAt,
  );
}

/** Returns the conversions of a service's volumes that are in progress or have ended within a day. */
export function conversionsOf(view: View, service: Service): VolumeOperation[] {
  const records = [...view.find('volumeRecord', 'service', service.ID)];
  return listOperations(view).filter((operation) => records.some((record) => converts(operation, record)));
}

/** Returns how far the volumes of a service are converted. That happens on one node at a time. */
export function conversionState(view: View, service: Service): ConversionState {
  const records = [...view.find('volumeRecord', 'service', service.ID)];
  if (records.length === 0) return { state: 'done' };
  const operation = conversionsOf(view, service).find((one) => !hasOperationEnded(one));
  if (operation !== undefined) return { state: 'running', operation };
  const [first, ...others] = records.filter((record) => isMisplaced(view, record));
  if (first === undefined) return { state: 'done' };
  for (const record of [first, ...others]) {
    const attempt = findAttempt(view, record);
    if (attempt === undefined) continue;
    const cause = attempt.Status.Error ?? 'the node still has it in its old place';
    return { state: 'failed', reason: `copying volume ${record.Name} failed: ${cause}` };
  }
  return { state: 'due', records: [first, ...others.filter(({ NodeID }) => NodeID === first.NodeID)] };
}

/** Returns a task that uses the volumes and that no hold stops, such as a job. */
export function findUnheldTask(view: View, operation: VolumeOperation): Task | undefined {
  const { Target, HeldSlots } = operation.Spec;
  const node = view.get('node', Target.NodeID);
  const names = volumesOfOperation(operation);
  const isUse = (mount: ExpandedMount) => names.includes(mount.name) && !isRejectedOn(view, Target.NodeID, mount);
  return [...view.tasksOfNode(Target.NodeID)]
    .filter((task) => !isFinished(task) && !HeldSlots.includes(slotKeyOf(task)))
    .find((task) => mountsOfTask(view, task, node).some(isUse));
}

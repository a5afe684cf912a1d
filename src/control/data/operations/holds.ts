/**
 * Stops and releases the tasks that use the volumes of an operation, such as a move or a restore. A hold is a stored
 * object that keeps the tasks of some slots stopped for as long as it exists.
 */
import type { Instant } from '../../../base/index.ts';
import {
  changesNode,
  isChangingData,
  isJob,
  nameOfOperation,
  type OperationPhase,
  subjectOfOperation,
  type VolumeHold,
  type VolumeOperation,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { Change, View } from '../../../store/index.ts';
import { type SlotKey, slotKey, slotKeyOf } from '../../replicas/tasks/index.ts';
import { holdCreation, holdRelease, holdStatus } from '../../volumes/holds/index.ts';
import {
  findVolumeRecord,
  jobTasksOfRecords,
  replicasWithVolumes,
  volumeMountsOn,
} from '../../volumes/records/index.ts';

const LOADER_RUNS_IN: readonly OperationPhase[] = ['initializing', 'loading', 'resuming'];

/**
 * Returns the holds that an operation needs in its current phase, by the ID of their owner. A hold stops the tasks of
 * its slots, and keeps them from starting.
 */
function holdsOf(operation: VolumeOperation): Map<string, VolumeHold['Spec']> {
  const { ID, Spec, Status } = operation;
  const { Source, HeldSlots, Stack } = Spec;
  const holds = new Map<string, VolumeHold['Spec']>();
  if (Status.Phase === 'staging' || !isChangingData(operation)) return holds;
  const Reason = `${nameOfOperation(operation)} of ${subjectOfOperation(operation)}`;
  if (Source.Kind === 'standby') return holds.set(ID, { Slots: HeldSlots, Reason });
  const inOrder = { StopsInOrder: true, Reason } as const;
  if (Source.Kind === 'upgrade') {
    const { ClientSlots } = Source;
    const Slots = [...new Set([...HeldSlots, ...ClientSlots])];
    if (Status.Phase !== 'opening') holds.set(ID, { Slots, UpdatesTasks: true, ...inOrder });
    return holds.set(`${ID}:clients`, { Slots: ClientSlots, ...inOrder });
  }
  if (Source.Kind !== 'dump') return holds.set(ID, { Slots: HeldSlots, ...inOrder });

  // The replica that loads a dump starts and stops while its clients stay held, so they have a hold of their own.
  const loader = slotKey(Source.ServiceID, { kind: 'slot', slot: Source.Slot });
  if (!LOADER_RUNS_IN.includes(Status.Phase)) holds.set(ID, { Slots: [loader], ...inOrder });
  const Slots = HeldSlots.filter((key) => key !== loader);
  return holds.set(`${ID}:clients`, { Slots, ...(Stack !== undefined && { Stack, ExemptSlot: loader }), ...inOrder });
}

/**
 * Returns the slots of the jobs that an operation holds too. They are not in the plan, because they come and go, and
 * because the operation does not wait until they have run again.
 */
function jobSlotsOf(view: View, operation: VolumeOperation): SlotKey[] {
  const { Source, Target } = operation.Spec;
  const names = volumesOfOperation(operation);
  if (changesNode(Source)) {
    const records = names.flatMap((name) => findVolumeRecord(view, Source.NodeID, name) ?? []);
    return jobTasksOfRecords(view, records).map(slotKeyOf);
  }
  // A conversion waits for the jobs instead, and the holds of a dump and of an upgrade cover them already.
  const replacesFiles = Source.Kind === 'snapshot' || Source.Kind === 'local-snapshot' || Source.Kind === 'upload';
  const node = view.get('node', Target.NodeID);
  if (!replacesFiles || node === undefined) return [];
  // This includes the jobs that are idle, whose next run must not start before the files are in place.
  const jobs = replicasWithVolumes(view).filter(({ service, nodeId }) => isJob(service.Spec) && nodeId === node.ID);
  const users = jobs.filter((job) => volumeMountsOn(job, node).some((mount) => names.includes(mount.Source ?? '')));
  return users.map(({ key }) => key);
}

function withJobs(view: View, operation: VolumeOperation, spec: VolumeHold['Spec']): VolumeHold['Spec'] {
  return { ...spec, Slots: [...new Set([...spec.Slots, ...jobSlotsOf(view, operation)])] };
}

/** Returns the changes that hold and release tasks when an operation enters another phase. */
export function holdChanges(view: View, before: VolumeOperation, after: VolumeOperation, now: Instant): Change[] {
  const [current, needed] = [holdsOf(before), holdsOf(after)];
  const added = [...needed].filter(([owner]) => !current.has(owner));
  const released = [...current.keys()].filter((owner) => !needed.has(owner));
  return [
    ...added.map(([owner, spec]) => holdCreation(view, owner, withJobs(view, after, spec), now)),
    ...released.flatMap((owner) => holdRelease(view, owner)),
  ];
}

/**
 * Returns the store time from which a phase may proceed once all held tasks have stopped, or `undefined` while one
 * still runs.
 */
export function whenStopped(view: View, operation: VolumeOperation): Instant | undefined {
  const isStopping = [...holdsOf(operation).keys()].some((owner) => holdStatus(view, owner)?.stopping.length);
  return isStopping ? undefined : 0;
}

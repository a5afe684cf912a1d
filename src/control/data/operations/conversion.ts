/**
 * The decisions of an operation that copies volumes into their node's pool, or out of it. See docs/design/snapshots.md.
 *
 * The pool is the btrfs file system that has a node's volumes with snapshots.
 */
import type { Instant } from '../../../base/index.ts';
import {
  equalCanonical,
  hasSnapshots,
  isJob,
  MAX_OPERATION_VOLUMES,
  type Node,
  type Service,
  STACK_LABEL,
  type VolumeOperation,
  type VolumeRecord,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import {
  dataMountsOn,
  dataRelocation,
  findUnheldTask,
  findVolumeRecord,
  isMisplaced,
  isPooledByStack,
  placedVolumeOf,
  placeOf,
  type Replica,
  replicasWithVolumes,
  volumeMountsOn,
} from '../../volumes/records/index.ts';
import { budgetGuard, budgetRejection } from './move-budget.ts';
import { labelsOf } from './move-plan.ts';
import { directReaders } from './readers.ts';
import type { OperationPlan, Verdict } from './steps.ts';

type Spec = VolumeOperation['Spec'];
type Writer = Pick<Replica, 'service' | 'slot'>;

/** A volume belongs in the pool if any replica that writes to it has snapshots, or gets them from the current deployment. */
function belongsInPool(view: View, name: string, replicas: readonly Writer[], node: Node): boolean {
  const writers = replicas.filter((replica) => dataMountsOn(replica, node).some(({ Source }) => Source === name));
  if (writers.some(({ service }) => hasSnapshots(service.Spec))) return true;
  if (node.Description?.Internal?.PoolUnsupported) return false;
  return writers.some(({ service, slot }) =>
    isPooledByStack(view, service.Spec.Labels?.[STACK_LABEL], { name, node, slots: [slot] }),
  );
}

/**
 * Returns the spec of a move, a restore or an import with the storage of each volume chosen: in the btrfs pool or in a
 * plain directory, as its writers need. No conversion then has to follow the operation.
 */
export function withStorage(view: View, spec: Spec, node: Node): Spec {
  if (spec.Source.Kind === 'conversion') return spec;
  const writers = spec.MovedSlots.flatMap(({ ServiceID, Slot: slot }) => {
    const service = view.get('service', ServiceID);
    return service === undefined ? [] : { service, slot };
  });
  const Volumes = spec.Volumes.map((entry) =>
    belongsInPool(view, entry.Volume.Name, writers, node)
      ? { ...entry, Volume: { ...entry.Volume, IsPooled: true as const } }
      : entry,
  );
  return { ...spec, Volumes };
}

function usersOf(view: View, node: Node, names: readonly string[]): Replica[] {
  return replicasWithVolumes(view).filter(
    (replica) =>
      replica.nodeId === node.ID && volumeMountsOn(replica, node).some(({ Source = '' }) => names.includes(Source)),
  );
}

const isHeld = ({ service }: Replica) => !isJob(service.Spec);
const keysOf = (replicas: readonly Replica[]) => replicas.map(({ key }) => key).sort();

/**
 * Adds the other volumes of the tasks that stop for a conversion, if those have to be converted too. A deployment writes
 * its services one by one, so a service with a shared volume would otherwise stop again for each of them.
 */
export function withRelatedVolumes(view: View, node: Node, due: readonly VolumeRecord[]): VolumeRecord[] {
  const records = new Map(due.map((record) => [record.Name, record]));
  // The iteration also visits the entries that it adds.
  for (const name of records.keys()) {
    const mounts = usersOf(view, node, [name]).flatMap((user) => volumeMountsOn(user, node));
    for (const { Source = '' } of mounts) {
      const record = findVolumeRecord(view, node.ID, Source);
      if (record?.State === 'marked' && records.size < MAX_OPERATION_VOLUMES && awaitsConversion(view, record))
        records.set(Source, record);
    }
  }
  return [...records.values()];
}

function awaitsConversion(view: View, record: VolumeRecord): boolean {
  if (isMisplaced(view, record)) return true;
  const isWritten = record.Claims.length > 0;
  return isWritten && !record.IsPooled && isPooledByStack(view, record.Stack, placedVolumeOf(view, record));
}

/**
 * Plans the conversion of the given volumes of a node: those in the btrfs pool become plain directories, and the others
 * go into the pool.
 */
export function planConversion(
  view: View,
  service: Service,
  node: Node,
  records: readonly VolumeRecord[],
): OperationPlan {
  const names = records.map(({ Name }) => Name);
  const users = usersOf(view, node, names);
  const mounts = users.flatMap((user) => volumeMountsOn(user, node));
  const Volumes = records.map(({ Name, IsPooled }) => ({
    Volume: { Name, Labels: labelsOf(Name, mounts), ...(!IsPooled && { IsPooled: true as const }) },
  }));
  const held = users.filter(isHeld);
  const Stack = service.Spec.Labels?.[STACK_LABEL];
  const spec: Spec = {
    Source: { Kind: 'conversion' },
    Target: placeOf(node),
    ...(Stack !== undefined && { Stack }),
    Volumes,
    HeldSlots: keysOf(held),
    // No slot moves, because the data stays on its node.
    MovedSlots: [],
  };
  const services = [...new Set(users.map((user) => user.service))];
  return { spec, node, services, warnings: [], rejection: budgetRejection(view, held) };
}

/**
 * Returns 0 if the copy may start now, or `undefined` while it must wait for a task that the conversion cannot stop,
 * such as that of a job. The services keep running during that wait.
 */
export function copyDueAt(view: View, operation: VolumeOperation): Instant | undefined {
  return findUnheldTask(view, operation) === undefined ? 0 : undefined;
}

/** Lets the tasks stop if they are still all the users of the volumes, and the availability budgets allow it. */
export function checkStop(view: View, operation: VolumeOperation, { now }: WriteContext): Verdict {
  const node = view.get('node', operation.Spec.Target.NodeID);
  if (node === undefined) return { state: 'waiting' };
  const held = usersOf(view, node, volumesOfOperation(operation)).filter(isHeld);
  if (!equalCanonical(keysOf(held), operation.Spec.HeldSlots))
    return { state: 'failed', reason: 'the tasks that use the volumes have changed in the meantime' };
  if (findUnheldTask(view, operation) !== undefined) return { state: 'waiting' };
  const reason = budgetRejection(view, held, now);
  return reason === undefined ? { state: 'settled', writes: [budgetGuard(view, held)] } : { state: 'failed', reason };
}

/**
 * Looks for a user of the volumes that the conversion would not stop. What it wrote after the final copy would remain
 * in the replaced data, and be missing from the converted volume.
 */
export function findOtherUser(view: View, operation: VolumeOperation): string | undefined {
  const other = findUnheldTask(view, operation);
  return other && `task ${other.ID} is using the data; try again when it has ended`;
}

/**
 * Completes the conversion by giving each volume record its next generation. The node then writes a new mark into the
 * converted volume.
 */
export function handOver(view: View, { Spec }: VolumeOperation, context: WriteContext): Verdict {
  const nodeId = Spec.Target.NodeID;
  const relocated = Spec.Volumes.map(({ Volume }) => ({
    volume: Volume,
    record: findVolumeRecord(view, nodeId, Volume.Name),
  }));
  const relocation = dataRelocation(view, { nodeId, relocated, slots: [] }, context);
  return { state: 'settled', writes: [relocation, ...directReaders(view, Spec)] };
}

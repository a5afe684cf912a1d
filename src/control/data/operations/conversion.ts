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

/** A volume belongs in the pool if any replica that writes to it has snapshots. */
function belongsInPool(name: string, replicas: readonly Writer[], node: Node): boolean {
  return replicas.some(
    (replica) =>
      hasSnapshots(replica.service.Spec) && dataMountsOn(replica, node).some(({ Source }) => Source === name),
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
    belongsInPool(entry.Volume.Name, writers, node)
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

import { formatList } from '../../../base/index.ts';
import type { VolumeResetRequest } from '../../../contract/index.ts';
import {
  controlError,
  findVolumeRecord,
  hostnameOfData,
  type Replica,
  replicasWithVolumes,
  volumeMountsOn,
} from '../../../control/index.ts';
import { isHostPath, type Permissions, type VolumeRecord } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { ApiPorts } from '../../ports.ts';
import { findVolumes } from './inventory.ts';

type Copy = Pick<VolumeRecord, 'Name' | 'NodeID' | 'Hostname' | 'Stack'>;

/** A copy of a stack that the user does not operate counts as absent. The node may have been removed. */
export function chooseCopy<T extends Copy>(
  view: View,
  copies: readonly T[],
  { Name, Node }: VolumeResetRequest,
  permissions: Permissions | undefined,
): T {
  const isOnNode = (copy: T) => Node === undefined || Node === copy.NodeID || Node === hostnameOfData(view, copy);
  const matching = copies.filter((copy) => isOnNode(copy) && (permissions?.operates(copy.Stack) ?? true));
  const [first, second] = matching;
  if (first === undefined)
    throw controlError('object-not-found', { object: 'volume', id: Node === undefined ? Name : `${Name} on ${Node}` });
  if (second === undefined) return first;
  const nodes = matching.map((copy) => `${hostnameOfData(view, copy)} (${copy.NodeID})`).sort();
  throw controlError('volume-refused', { reason: `${Name} is on ${formatList(nodes)}; choose one with --node` });
}

/** Returns the copies with a name, whether or not they have records, and the volumes that the nodes have reported. */
export async function findCopies(ports: ApiPorts, view: View, Name: string, signal: AbortSignal) {
  const volumes = isHostPath(Name) ? [] : (await findVolumes(ports, view, new Set([Name]), signal)).volumes;
  const unrecorded = volumes.filter(({ NodeID }) => findVolumeRecord(view, NodeID, Name) === undefined);
  const copies = [
    ...view.find('volumeRecord', 'volume', Name),
    ...unrecorded.map((volume) => ({ ...volume, Hostname: '' })),
  ];
  return { copies, volumes };
}

export function replicasMounting(view: View, { NodeID, Name }: Copy): Replica[] {
  const node = view.get('node', NodeID);
  if (node === undefined) return [];
  return replicasWithVolumes(view).filter(
    (replica) => replica.nodeId === NodeID && volumeMountsOn(replica, node).some(({ Source }) => Source === Name),
  );
}

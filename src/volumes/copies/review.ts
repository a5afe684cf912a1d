/**
 * Lets the leader expire the trash of a node. A volume record is the entry in the cluster's store that tracks which node
 * has the current data of a volume.
 */
import { planCopyReview } from '../../control/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { ManagerPort } from '../manager-port.ts';
import type { VolumeTransport } from '../transport/transport.ts';

export type CopyTransport = Pick<VolumeTransport, 'listCopyRecords' | 'reviewCopies'>;

/**
 * Tells a node the state of the volume records of which it has copies, so that it can expire its trash. The call is
 * idempotent, and the simulator runs it too.
 *
 * The store is read only after the node has listed its records. This avoids a race: a record that is missing then was
 * really removed, and is not one that was created during the call.
 */
export async function reviewCopies(
  {
    manager,
    transport,
  }: { readonly manager: () => Pick<ManagerPort, 'view' | 'storeNow'>; readonly transport: CopyTransport },
  nodeId: NodeId,
  signal: AbortSignal,
): Promise<void> {
  const recordIds = await transport.listCopyRecords(nodeId, signal);
  if (recordIds.length === 0) return;
  await transport.reviewCopies(nodeId, planCopyReview(manager().view(), recordIds, manager().storeNow()), signal);
}

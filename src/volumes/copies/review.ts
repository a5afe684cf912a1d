import { planCopyReview } from '../../control/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { ManagerPort } from '../manager-port.ts';
import type { VolumeTransport } from '../transport/transport.ts';

export type CopyTransport = Pick<VolumeTransport, 'listCopyRecords' | 'reviewCopies'>;

/**
 * Tells a node the state of the records of which it has copies. It is safe to repeat, and the simulator runs it too.
 *
 * The store is read after the node has responded. A record that is missing then was removed, and is not one that was
 * created during the call.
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

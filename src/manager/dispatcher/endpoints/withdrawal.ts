import type { Instant } from '../../../base/index.ts';
import { detach, nodeDeparture } from '../../../control/index.ts';
import type { NetworkId, NodeId, Task } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { DispatcherOptions } from '../options.ts';

/** A write fails if the leader changes the same task concurrently. */
const MAX_ATTEMPTS = 5;

/**
 * Takes the tasks of a leaving node out of load balancing, and releases the addresses of its standalone containers. The
 * tasks keep their addresses, so that their open connections work until they stop.
 *
 * @returns The networks on which the node has running tasks.
 */
export async function withdrawEndpoints(
  { view, proposer, storeNow, log }: Pick<DispatcherOptions, 'view' | 'proposer' | 'storeNow' | 'log'>,
  nodeId: NodeId,
): Promise<ReadonlySet<NetworkId>> {
  const remaining = () => [
    ...nodeDeparture(view, nodeId),
    ...[...view.tasksOfNode(nodeId)].flatMap((task) => withdrawal(view, task, nodeId, storeNow())),
  ];
  let transactions = remaining();
  for (let attempt = 0; attempt < MAX_ATTEMPTS && transactions.length > 0; attempt++) {
    await proposer.submitAll(transactions, 'status');
    transactions = remaining();
  }
  if (transactions.length > 0)
    log.warn({ nodeId, tasks: transactions.length }, 'failed to withdraw the endpoints of a leaving node');
  const running = [...view.tasksOfNode(nodeId)].filter(({ Status }) => Status.State === 'running');
  return new Set(running.flatMap(({ NetworksAttachments = [] }) => NetworksAttachments.map(({ Network }) => Network)));
}

function withdrawal(view: View, task: Task, nodeId: NodeId, now: Instant): Transaction | readonly [] {
  const { ID, Status, Internal, NetworksAttachments = [] } = task;
  if (Internal.Attachment !== undefined) return detach(view, ID, nodeId, now) ?? [];
  if (Status.State !== 'running' || Status.IsFailing === true || NetworksAttachments.length === 0) return [];
  return {
    preconditions: [{ kind: 'revision', table: 'task', id: ID, revision: Internal.Revision }],
    changes: [{ kind: 'put', table: 'task', object: { ...task, Status: { ...Status, IsFailing: true } } }],
  };
}

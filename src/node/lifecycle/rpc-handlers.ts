import type { Clock, Random } from '../../base/index.ts';
import { Attachments, type Manager } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import {
  certificateRenew,
  managerResign,
  networkAttach,
  networkDescribe,
  networkDetach,
  networkFind,
  networksKnown,
  nodeRole,
  type Peers,
  serveAgentStreams,
} from '../../rpc/index.ts';
import { isManagerNow, release } from './role-requests.ts';
import { serveTaskOutput } from './task-logs.ts';

/** Answers other nodes, and machines that want to join, as long as `manager` gives this node's manager. */
export function serveNodes(
  peers: Peers,
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  manager: () => Manager | undefined,
): void {
  serveAgentStreams(peers, clock, (connection, { caller, nodeId, certificate, address }) => {
    const own = manager();
    if (own === undefined) {
      connection.close('this node is no manager, or not yet');
      return;
    }
    if (certificate !== undefined && (caller === 'worker' || caller === 'manager'))
      own.certificates.noteSeen(certificate);
    own.acceptAgent(connection, { address, ...(nodeId !== undefined && { nodeId }) });
  });
  serveTaskOutput(peers, manager);
  peers.answer(certificateRenew, ({ request }, { from: { nodeId, certificate } }) => {
    const own = manager();
    if (own === undefined || nodeId === undefined || certificate === undefined)
      throw replicationError('manager-starting');
    return own.certificates.renew(nodeId, request, certificate);
  });
  peers.answer(networksKnown, async (change) => {
    const own = manager();
    if (own === undefined) throw replicationError('manager-starting');
    return { index: await own.dispatcher.withdrawals.known(change) };
  });
  const attachments = (nodeId: NodeId | undefined) => {
    const own = manager();
    if (own === undefined || nodeId === undefined) throw replicationError('manager-starting');
    return { nodeId, own: new Attachments({ manager: own, clock, random }) };
  };
  peers.answer(networkFind, async ({ name }, { from }) => ({ found: await attachments(from.nodeId).own.find(name) }));
  peers.answer(networkAttach, async (request, { from, signal }) => {
    const { nodeId, own } = attachments(from.nodeId);
    const given = await own.attach({ ...request, nodeId });
    // Nobody else would ever detach it.
    if (signal.aborted) await own.detach(nodeId, given.taskId);
    return given;
  });
  peers.answer(networkDescribe, async (container, { from }) => {
    const { nodeId, own } = attachments(from.nodeId);
    await own.describe(nodeId, container);
  });
  peers.answer(networkDetach, async ({ taskId }, { from }) => {
    const { nodeId, own } = attachments(from.nodeId);
    await own.detach(nodeId, taskId);
  });
  peers.answer(nodeRole, async (_request, { from: { nodeId }, signal }) => {
    const own = manager();
    if (own === undefined || nodeId === undefined) throw replicationError('manager-starting');
    return { isManager: await isManagerNow(own, nodeId, signal) };
  });
  peers.answer(managerResign, async (_request, { from: { nodeId }, signal }) => {
    const own = manager();
    if (own === undefined || nodeId === undefined) throw replicationError('manager-starting');
    await release(own, nodeId, clock, signal);
  });
}

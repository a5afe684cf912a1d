import { Attachments, type Manager } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import {
  certificateRenew,
  managerLoad,
  managerResign,
  managerVerify,
  networkAttach,
  networkDescribe,
  networkDetach,
  networkFind,
  networksSync,
  nodeAncestry,
  nodeHandover,
  nodeLeave,
  nodeRole,
  type Peers,
  serveAgentStreams,
} from '../../rpc/index.ts';
import { storeError } from '../../store/index.ts';
import type { MemberContext } from '../member-context.ts';
import { serveAncestryProof } from './ancestry.ts';
import { readHandover } from './handover.ts';
import { handleLeave, handleResign, isManagerNow } from './role-requests.ts';
import { serveTaskLogs } from './task-logs.ts';

/** Registers the RPC handlers for other nodes and joining hosts. They reject requests until the manager runs. */
export function registerManagerHandlers(
  peers: Peers,
  { clock, random, leaderIo }: Pick<MemberContext, 'clock' | 'random' | 'leaderIo'>,
  manager: () => Manager | undefined,
): void {
  serveAgentStreams(
    peers,
    clock,
    (connection, { caller, nodeId, certificate, address }) => {
      const local = manager();
      if (local === undefined) {
        connection.close('this node is not a manager, or its manager has not started yet');
        return;
      }
      if (certificate !== undefined && (caller === 'worker' || caller === 'manager'))
        local.certificates.recordSeen(certificate);
      local.acceptAgent(connection, { address, ...(nodeId !== undefined && { nodeId }) });
    },
    (error, { nodeId, address }) => manager()?.rejections.record({ address, ...(nodeId && { nodeId }) }, error),
  );
  serveTaskLogs(peers, manager);
  /** Returns the local manager and the ID of the calling node, or throws if either is missing. */
  const requireManager = (nodeId: NodeId | undefined) => {
    const local = manager();
    if (local === undefined || nodeId === undefined) throw replicationError('manager-starting');
    return { local, nodeId };
  };
  peers.handleCall(certificateRenew, ({ request }, { from }) => {
    const { local, nodeId } = requireManager(from.nodeId);
    if (from.certificate === undefined) throw replicationError('manager-starting');
    return local.certificates.renew(nodeId, request, from.certificate);
  });
  peers.handleCall(networksSync, async (change) => {
    const local = manager();
    if (local === undefined) throw replicationError('manager-starting');
    // Index 0 is a probe. The dispatcher would keep answering it for several seconds after the leader is lost.
    if (change.index === 0 && local.leader() === undefined) throw storeError('no-leader');
    return { index: await local.dispatcher.drainer.waitForAcks(change) };
  });
  peers.handleCall(managerLoad, (_request, { from }) => requireManager(from.nodeId).local.loadReport());
  const attachments = (caller: NodeId | undefined) => {
    const { local, nodeId } = requireManager(caller);
    return { nodeId, local: new Attachments({ manager: local, clock, random }) };
  };
  peers.handleCall(networkFind, async ({ name }, { from }) => ({
    found: await attachments(from.nodeId).local.find(name),
  }));
  peers.handleCall(networkAttach, async ({ network, addresses }, { from, signal }) => {
    const { nodeId, local } = attachments(from.nodeId);
    const attachment = await local.attach({ network, addresses, nodeId });
    // The caller has gone and would never detach it.
    if (signal.aborted) await local.detach(nodeId, attachment.taskId);
    return attachment;
  });
  peers.handleCall(networkDescribe, async (container, { from }) => {
    const { nodeId, local } = attachments(from.nodeId);
    await local.describe(nodeId, container);
  });
  peers.handleCall(networkDetach, async ({ taskId }, { from }) => {
    const { nodeId, local } = attachments(from.nodeId);
    await local.detach(nodeId, taskId);
  });
  peers.handleCall(nodeRole, async (_request, { from, signal }) => {
    const { local, nodeId } = requireManager(from.nodeId);
    return { isManager: await isManagerNow(local, nodeId, signal) };
  });
  peers.handleCall(managerVerify, ({ nodeId }, { from }) => ({
    isManager: requireManager(from.nodeId).local.view().get('node', nodeId)?.Internal.Role === 'manager',
  }));
  peers.handleCall(nodeHandover, (_request, { from, signal }) => {
    const { local, nodeId } = requireManager(from.nodeId);
    return readHandover(local, nodeId, signal);
  });
  peers.handleCall(nodeAncestry, (_request, { from, signal }) => {
    const { local, nodeId } = requireManager(from.nodeId);
    return serveAncestryProof(local, leaderIo?.volumes, nodeId, signal);
  });
  peers.handleCall(nodeLeave, async (_request, { from, signal }) => {
    const { local, nodeId } = requireManager(from.nodeId);
    await handleLeave(local, nodeId, signal);
  });
  peers.handleCall(managerResign, async (_request, { from, signal }) => {
    const { local, nodeId } = requireManager(from.nodeId);
    await handleResign(local, nodeId, clock, signal);
  });
}

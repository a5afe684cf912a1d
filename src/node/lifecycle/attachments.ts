import { type Clock, isRetryable, type Random } from '../../base/index.ts';
import { Attachments, type Manager } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { networkAttach, networkDescribe, networkDetach, networkFind, type Peers, rpcError } from '../../rpc/index.ts';
import type { AttachmentPort } from '../runtime/node-engine.ts';

export interface AttachmentClientOptions {
  readonly nodeId: NodeId;
  readonly peers: Peers;
  readonly clock: Clock;
  readonly random: Random;
  /** Returns the local manager if it can handle requests. Otherwise, they go to another manager. */
  readonly manager: () => Manager | undefined;
  /** Returns the other managers, in the order in which to try them. */
  readonly others: () => readonly NodeId[];
}

/** Attaches this node's standalone containers to swarm networks, through any available manager. */
export function createAttachmentClient(options: AttachmentClientOptions): AttachmentPort {
  const { nodeId, peers, clock, random, manager, others } = options;
  const localAttachments = () => {
    const found = manager();
    return found && new Attachments({ manager: found, clock, random });
  };
  /** Tries the next manager if one is unreachable or has no leader. The request must be idempotent. */
  const tryManagers = async <T>(send: (target: NodeId) => Promise<T>): Promise<T> => {
    let lastError: unknown = rpcError('peer-unreachable', { reason: 'no manager is known to this node' });
    for (const target of others())
      try {
        return await send(target);
      } catch (error) {
        if (!isRetryable(error)) throw error;
        lastError = error;
      }
    throw lastError;
  };
  return {
    find: async (name, buildOf) => {
      const local = localAttachments();
      const found =
        local === undefined
          ? (await tryManagers((managerId) => peers.call(managerId, networkFind, { name }))).found
          : await local.find(name, buildOf);
      return found[0];
    },
    attach: async ({ buildOf, ...request }) => {
      const local = localAttachments();
      if (local !== undefined) return await local.attach({ ...request, nodeId, buildOf });
      // Attaching is not idempotent, so first find a responsive manager with a request that is.
      const target = await tryManagers(async (managerId) => {
        await peers.call(managerId, networkFind, { name: request.network });
        return managerId;
      });
      return await peers.call(target, networkAttach, request);
    },
    describe: async (container) => {
      const local = localAttachments();
      if (local === undefined) await tryManagers((managerId) => peers.call(managerId, networkDescribe, container));
      else await local.describe(nodeId, container);
    },
    detach: async (taskId) => {
      const local = localAttachments();
      if (local === undefined) await tryManagers((managerId) => peers.call(managerId, networkDetach, { taskId }));
      else await local.detach(nodeId, taskId);
    },
  };
}

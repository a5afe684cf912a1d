import { type Clock, isRetryable, type Random } from '../../base/index.ts';
import { Attachments, type Manager } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { networkAttach, networkDescribe, networkDetach, networkFind, type Peers, rpcError } from '../../rpc/index.ts';
import type { AttachmentPort } from '../runtime/node-engine.ts';

export interface AttachmentsOfNode {
  readonly nodeId: NodeId;
  readonly peers: Peers;
  readonly clock: Clock;
  readonly random: Random;
  /** This node's own manager, where it can decide; else another is asked. */
  readonly manager: () => Manager | undefined;
  /** In the order in which they are to be asked. */
  readonly others: () => readonly NodeId[];
}

/** Puts containers that are started by hand on this node on networks of the cluster, by whichever manager there is. */
export function attachmentsOf({ nodeId, peers, clock, random, manager, others }: AttachmentsOfNode): AttachmentPort {
  const own = () => {
    const found = manager();
    return found && new Attachments({ manager: found, clock, random });
  };
  /** The next one is asked where one is not reached, or has no leader: what is asked may be asked twice. */
  const inTurn = async <T>(ask: (target: NodeId) => Promise<T>): Promise<T> => {
    let why: unknown = rpcError('peer-unreachable', { reason: 'this node knows of no manager' });
    for (const target of others())
      try {
        return await ask(target);
      } catch (error) {
        if (!isRetryable(error)) throw error;
        why = error;
      }
    throw why;
  };
  return {
    find: async (name) => {
      const here = own();
      const found =
        here === undefined
          ? (await inTurn((one) => peers.call(one, networkFind, { name }))).found
          : await here.find(name);
      return found[0];
    },
    attach: async (request) => {
      const here = own();
      if (here !== undefined) return await here.attach({ ...request, nodeId });
      // This may not be asked twice: first, who answers.
      const target = await inTurn(async (one) => {
        await peers.call(one, networkFind, { name: request.network });
        return one;
      });
      return await peers.call(target, networkAttach, request);
    },
    describe: async (container) => {
      const here = own();
      if (here === undefined) await inTurn((one) => peers.call(one, networkDescribe, container));
      else await here.describe(nodeId, container);
    },
    detach: async (taskId) => {
      const here = own();
      if (here === undefined) await inTurn((one) => peers.call(one, networkDetach, { taskId }));
      else await here.detach(nodeId, taskId);
    },
  };
}

/** The calls between a node that limits the disk space of previews and the managers. */
import { isRetryable, type Random } from '../../base/index.ts';
import { type PreviewBudget, previewDiskBudgets, stackEviction } from '../../control/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import { type Peers, previewBudgets, previewEvict, rpcError } from '../../rpc/index.ts';
import { storeError } from '../../store/index.ts';

/** A deployment in progress writes its stack often. */
const MAX_ATTEMPTS = 10;

/** Both calls reject if no manager responds. */
export interface PreviewCalls {
  /** Leaves out the stacks that are not previews. */
  budgetsOf(stacks: readonly string[], signal: AbortSignal): Promise<readonly PreviewBudget[]>;
  evict(stack: string, signal: AbortSignal): Promise<void>;
}

export interface PreviewConnections {
  readonly peers: Peers;
  readonly manager: Manager | undefined;
  readonly authoritativeManager: Manager | undefined;
  readonly knownManagers: { rotated(): readonly NodeId[] };
}

/** Serves the calls of other nodes while this one runs a manager, and returns those of this node. */
export function connectPreviewCalls(connections: PreviewConnections, nodeId: NodeId, random: Random): PreviewCalls {
  const { peers } = connections;
  const requireManager = () => {
    if (connections.manager === undefined) throw replicationError('manager-starting');
    return connections.manager;
  };
  // There is no read barrier, because a full disk may have cost the cluster its quorum.
  peers.handleCall(previewBudgets, ({ stacks }) => ({ previews: previewDiskBudgets(requireManager().view(), stacks) }));
  peers.handleCall(previewEvict, async ({ stack }, { from, signal }) => {
    if (from.nodeId !== undefined) await commitEviction(requireManager(), stack, from.nodeId, random, signal);
  });

  async function callAnyManager<T>(call: (target: NodeId) => Promise<T>): Promise<T> {
    let lastError: unknown = rpcError('peer-unreachable', { reason: 'no manager is known to this node' });
    for (const target of connections.knownManagers.rotated())
      try {
        return await call(target);
      } catch (error) {
        if (!isRetryable(error)) throw error;
        lastError = error;
      }
    throw lastError;
  }

  return {
    async budgetsOf(stacks, signal) {
      const local = connections.authoritativeManager;
      if (local !== undefined) return previewDiskBudgets(local.view(), stacks);
      return (await callAnyManager((target) => peers.call(target, previewBudgets, { stacks }, { signal }))).previews;
    },
    async evict(stack, signal) {
      const local = connections.authoritativeManager;
      if (local !== undefined) await commitEviction(local, stack, nodeId, random, signal);
      else await callAnyManager((target) => peers.call(target, previewEvict, { stack }, { signal }));
    },
  };
}

async function commitEviction(manager: Manager, stack: string, nodeId: NodeId, random: Random, signal: AbortSignal) {
  await manager.readBarrier(signal);
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const transaction = stackEviction(manager.view(), stack, nodeId, { now: manager.storeNow(), random });
    if (transaction === undefined || (await manager.update(() => transaction, signal)).applied) return;
  }
  throw storeError('concurrent-update', { object: 'the stack' });
}

import { baseError, type Clock, messageOf, type RucheError, sleep, waitUntil, withTimeout } from '../../base/index.ts';
import { allOf, nodeDeparture } from '../../control/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import { managerResign, nodeLeave, nodeRole, type Peers, rpcError } from '../../rpc/index.ts';
import { storeError } from '../../store/index.ts';
import type { MemberContext } from '../member-context.ts';

/** How long the other managers may take to remove a leaving manager from Raft. */
const RESIGN_TIMEOUT_MS = 5_000;
/** The timeout for a request to one manager. It is shorter, to leave time to try the next. */
const REQUEST_TIMEOUT_MS = 3_000;
/** How often a leave is announced, and the pause between the attempts. Together, they cover an election. */
const LEAVE_ATTEMPTS = 8;
const LEAVE_RETRY_MS = 500;

type Context = Pick<MemberContext, 'clock' | 'log'>;

/** Removes this manager from Raft. If that fails, it counts toward quorum until an operator demotes or removes it. */
export function resign(manager: Pick<Manager, 'readBarrier' | 'resign'>, context: Context): Promise<void> {
  // The read barrier is needed because a starting manager does not know yet that it is a manager.
  return tryResign((signal) => manager.readBarrier(signal).then(() => manager.resign(signal)), context);
}

/** Like `resign`, for a node whose manager component is not running. It tries the other managers in order. */
export function resignViaPeers(
  peers: Pick<Peers, 'call'>,
  managers: readonly NodeId[],
  context: Context,
): Promise<void> {
  return tryResign(async (signal) => {
    const options = { signal, timeoutMs: REQUEST_TIMEOUT_MS };
    await tryManagers(managers, signal, (manager) => peers.call(manager, managerResign, undefined, options));
  }, context);
}

/** Demotes a manager that is leaving, and resolves when it is out of Raft. Rejects like any other demotion. */
export async function handleResign(manager: Manager, nodeId: NodeId, clock: Clock, signal: AbortSignal): Promise<void> {
  await manager.demote(nodeId, signal);
  const outcome = await waitUntil({
    clock,
    timeoutMs: RESIGN_TIMEOUT_MS,
    signal,
    condition: () => manager.view().get('node', nodeId)?.Internal.Role !== 'manager',
    watch: (check) => manager.watch(check),
  });
  if (outcome !== 'satisfied') throw resignTimeoutError();
}

/**
 * Tells the other managers that this node leaves. Its agent has tried that too, but it may have had no session, or one
 * with a local manager that was just demoted. The cluster would then take the node for one whose daemon has died, and
 * whose tasks may still run. Never rejects.
 */
export async function announceLeave(
  peers: Pick<Peers, 'call'>,
  managers: readonly NodeId[],
  { clock, log }: Context,
): Promise<void> {
  const announce = async (signal: AbortSignal) => {
    for (let attempt = 1; ; attempt++) {
      try {
        return await tryManagers(managers, signal, (manager) => peers.call(manager, nodeLeave, undefined, { signal }));
      } catch (error) {
        if (attempt === LEAVE_ATTEMPTS || signal.aborted) throw error;
        await sleep(clock, LEAVE_RETRY_MS, signal);
      }
    }
  };
  await withTimeout(clock, { timeoutMs: RESIGN_TIMEOUT_MS, what: 'announcing the leave' }, announce).catch(
    (error: unknown) =>
      log.warn({ error: messageOf(error) }, 'failed to notify the managers that this node is leaving'),
  );
}

/** Handles the request from `announceLeave`. */
export async function handleLeave(manager: Manager, nodeId: NodeId, signal: AbortSignal): Promise<void> {
  await manager.readBarrier(signal);
  if (nodeDeparture(manager.view(), nodeId).length === 0) return;
  await manager.update((view) => allOf(nodeDeparture(view, nodeId)), signal);
  if (nodeDeparture(manager.view(), nodeId).length > 0) throw storeError('concurrent-update', { object: 'the node' });
}

/** Runs `work` with the resign timeout and logs any failure. Never rejects. */
async function tryResign(work: (signal: AbortSignal) => Promise<void>, { clock, log }: Context): Promise<void> {
  await withTimeout(clock, { timeoutMs: RESIGN_TIMEOUT_MS, what: resignTimeoutError }, work).catch((error: unknown) =>
    log.warn({ error: messageOf(error) }, 'failed to leave the Raft cluster; this node still counts toward quorum'),
  );
}

function resignTimeoutError(): RucheError {
  return baseError('deadline-exceeded', { what: 'leaving the Raft cluster', timeoutMs: RESIGN_TIMEOUT_MS });
}

/**
 * Returns this node's current role as confirmed by a quorum, trying the managers in order. If none can confirm it, this
 * rejects with the last error, and the role is unknown.
 */
export async function confirmedRole(
  peers: Pick<Peers, 'call'>,
  managers: readonly NodeId[],
  signal: AbortSignal,
): Promise<NodeRole> {
  const { isManager } = await tryManagers(managers, signal, (manager) =>
    peers.call(manager, nodeRole, undefined, { signal }),
  );
  return isManager ? 'manager' : 'worker';
}

/** Sends a request to each manager in turn and returns the first response. If all of them fail, it rejects with the last error. */
async function tryManagers<T>(
  managers: readonly NodeId[],
  signal: AbortSignal,
  request: (manager: NodeId) => Promise<T>,
): Promise<T> {
  let lastError: unknown = rpcError('peer-unreachable', { reason: 'no other manager is known to this node' });
  for (const manager of managers) {
    signal.throwIfAborted();
    try {
      return await request(manager);
    } catch (error) {
      lastError = error;
    }
  }
  throw lastError;
}

/** Handles the request from `confirmedRole` by reading the node's role after a read barrier. */
export async function isManagerNow(
  manager: Pick<Manager, 'readBarrier' | 'view'>,
  nodeId: NodeId,
  signal: AbortSignal,
): Promise<boolean> {
  await manager.readBarrier(signal);
  return manager.view().get('node', nodeId)?.Internal.Role === 'manager';
}

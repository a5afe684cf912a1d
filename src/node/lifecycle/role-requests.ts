import { baseError, type Clock, messageOf, type RucheError, withTimeout } from '../../base/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import { managerResign, nodeRole, type Peers, rpcError } from '../../rpc/index.ts';
import type { MemberContext } from '../context.ts';
import { waitUntil } from './wait.ts';

/** What the other managers may take to go on without one that leaves, ms. */
const RESIGN_TIMEOUT_MS = 5_000;
/** Of that for one of them that is asked, ms: the next may know more. */
const ANSWER_TIMEOUT_MS = 3_000;

type Context = Pick<MemberContext, 'clock' | 'log'>;

/** Has the other managers go on without this one; where they can't now, it counts among them until it is demoted or removed there. */
export function resign(manager: Pick<Manager, 'readBarrier' | 'resign'>, context: Context): Promise<void> {
  // One that is starting does not know yet that it is a manager.
  return inTime((signal) => manager.readBarrier(signal).then(() => manager.resign(signal)), context);
}

/** The same for a node whose manager part does not run: it asks the others, one after the other. */
export function resignElsewhere(
  peers: Pick<Peers, 'call'>,
  managers: readonly NodeId[],
  context: Context,
): Promise<void> {
  return inTime(async (signal) => {
    const options = { signal, timeoutMs: ANSWER_TIMEOUT_MS };
    await tryManagers(managers, signal, (manager) => peers.call(manager, managerResign, undefined, options));
  }, context);
}

/** Makes another manager a worker because it leaves; resolves when the log does without it. Rejects as a demotion does. */
export async function release(manager: Manager, nodeId: NodeId, clock: Clock, signal: AbortSignal): Promise<void> {
  await manager.demote(nodeId, signal);
  const end = await waitUntil({
    clock,
    timeoutMs: RESIGN_TIMEOUT_MS,
    signal,
    isSo: () => manager.view().get('node', nodeId)?.Internal.Role !== 'manager',
    watch: (look) => manager.watch(look),
  });
  if (end !== 'so') throw tooLate();
}

/** Logs what `work` rejects with, and that it takes too long. Never rejects. */
async function inTime(work: (signal: AbortSignal) => Promise<void>, { clock, log }: Context): Promise<void> {
  await withTimeout(clock, { timeoutMs: RESIGN_TIMEOUT_MS, what: tooLate }, work).catch((error: unknown) =>
    log.warn({ error: messageOf(error) }, 'still one of the managers for the others'),
  );
}

function tooLate(): RucheError {
  return baseError('deadline-passed', { what: 'leaving the managers', timeoutMs: RESIGN_TIMEOUT_MS });
}

/**
 * This node's role as of now, by the word of a majority: asks the managers one after the other. Rejects with what the last one said when none
 * can tell, which says nothing of the role.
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
  let lastError: unknown = rpcError('peer-unreachable', { reason: 'this node knows of no other manager' });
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

/** The answer of a manager to that: once its state is as new as the leader's. Rejects as a read does. */
export async function isManagerNow(
  manager: Pick<Manager, 'readBarrier' | 'view'>,
  nodeId: NodeId,
  signal: AbortSignal,
): Promise<boolean> {
  await manager.readBarrier(signal);
  return manager.view().get('node', nodeId)?.Internal.Role === 'manager';
}

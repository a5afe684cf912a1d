/** Delays the shutdown of a host until its standbys have taken over. The simulator runs it too. See docs/design/standby.md. */
import { type Clock, type Log, messageOf, sleep, withTimeout } from '../../base/index.ts';
import { handoverProgress } from '../../control/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { HandoverProgress, NodeId } from '../../model/index.ts';
import { nodeHandover, rpcError } from '../../rpc/index.ts';
import type { MemberConnections } from './member-connections.ts';

const POLL_MS = 500;
/** The systemd unit gives the daemon five minutes, in which it must also stop its components. */
const HANDOVER_TIMEOUT_MS = 4 * 60_000;
/** It outlasts an election. If the whole cluster is being switched off, nothing would come of a longer wait. */
const BLOCKED_TIMEOUT_MS = 20_000;

/** Resolves when the standbys have taken over, or when it is no longer worth waiting for that. It never rejects. */
export async function awaitHandover(
  { clock, log }: { readonly clock: Clock; readonly log: Pick<Log, 'info' | 'warn'> },
  query: (signal: AbortSignal) => Promise<HandoverProgress>,
): Promise<void> {
  const queryDeadline = { timeoutMs: nodeHandover.timeoutMs, what: 'asking a manager' };
  const blockedBy = (error: unknown): HandoverProgress => ({ state: 'blocked', message: messageOf(error) });
  const startedAt = clock.now();
  let lastMovingAt = startedAt;
  let lastMessage = '';
  for (;;) {
    const { state, message } = await withTimeout(clock, queryDeadline, query).catch(blockedBy);
    if (state === 'done') return log.info({}, message);
    if (state === 'moving') lastMovingAt = clock.now();
    if (clock.now() >= Math.min(startedAt + HANDOVER_TIMEOUT_MS, lastMovingAt + BLOCKED_TIMEOUT_MS))
      return log.warn({ reason: message }, 'shutting down before the standbys have taken over');
    if (message !== lastMessage) log.info({ reason: message }, 'waiting for the standbys to take over');
    lastMessage = message;
    await sleep(clock, POLL_MS);
  }
}

/** Asks the local manager if it is up to date, and otherwise the next one in turn. */
export async function queryHandover(
  { authoritativeManager, knownManagers, peers }: MemberConnections,
  nodeId: NodeId,
  signal: AbortSignal,
): Promise<HandoverProgress> {
  if (authoritativeManager !== undefined) return await readHandover(authoritativeManager, nodeId, signal);
  const [target] = knownManagers.rotated();
  if (target === undefined) throw rpcError('peer-unreachable', { reason: 'no manager is known to this node' });
  return await peers.call(target, nodeHandover, undefined, { signal });
}

/** Handles the request from `queryHandover`. */
export async function readHandover(
  manager: Pick<Manager, 'readBarrier' | 'view'>,
  nodeId: NodeId,
  signal: AbortSignal,
): Promise<HandoverProgress> {
  await manager.readBarrier(signal);
  return handoverProgress(manager.view(), nodeId);
}

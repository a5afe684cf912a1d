/**
 * Keeps a task from starting on a disk that has gone back in time, by comparing the node's volumes with their standbys
 * first. The simulator runs it too. See docs/design/copies.md.
 */
import type { CheckVolume } from '../../agent/index.ts';
import { type Clock, type Log, messageOf, withTimeout } from '../../base/index.ts';
import type { VolumeIo } from '../../control/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { nodeAncestry } from '../../rpc/index.ts';
import type { MemberConnections } from './member-connections.ts';

/** A start checks each of its volumes several times. While a standby is silent, only the first check waits for it. */
const RETRY_MS = 60_000;

interface ProofResult {
  readonly isComplete: boolean;
}

export interface AncestryProofOptions {
  readonly clock: Clock;
  readonly log: Pick<Log, 'warn'>;
  /** A task with a standby starts only once the node has had a session, and other tasks must not wait for a manager. */
  readonly hasConnected: () => boolean;
  readonly requestProof: (signal: AbortSignal) => Promise<ProofResult>;
}

/**
 * Returns a check that first has the node's volumes compared with their standbys. The result of that is in their marks,
 * where `check` finds it. A disk is replaced only while the daemon is down, so one complete proof is enough.
 */
export function withAncestryProof(check: CheckVolume, options: AncestryProofOptions): CheckVolume {
  const { clock, log, hasConnected, requestProof } = options;
  const deadline = { timeoutMs: nodeAncestry.timeoutMs, what: 'asking the standbys for their copies' };
  let proof = Promise.resolve();
  let nextProofAt = Number.NEGATIVE_INFINITY;

  async function prove(): Promise<void> {
    nextProofAt = clock.now() + RETRY_MS;
    try {
      const { isComplete } = await withTimeout(clock, deadline, requestProof);
      if (isComplete) nextProofAt = Number.POSITIVE_INFINITY;
    } catch (error) {
      log.warn({ reason: messageOf(error) }, 'starting a task before its volumes were compared with their standby');
    }
  }

  return async (expected, signal) => {
    if (expected.IsPooled && expected.State !== 'new') {
      if (hasConnected() && clock.now() >= nextProofAt) proof = prove();
      await proof;
    }
    return await check(expected, signal);
  };
}

/** Asks all other managers at once unless the local one is up to date, because there is no time for a second attempt. */
export function requestAncestryProof(
  { authoritativeManager, knownManagers, peers }: MemberConnections,
  volumes: VolumeIo | undefined,
  nodeId: NodeId,
  signal: AbortSignal,
): Promise<ProofResult> {
  if (authoritativeManager !== undefined) return serveAncestryProof(authoritativeManager, volumes, nodeId, signal);
  return Promise.any(knownManagers.rotated().map((target) => peers.call(target, nodeAncestry, undefined, { signal })));
}

/** Handles the request from `requestAncestryProof`. */
export async function serveAncestryProof(
  manager: Pick<Manager, 'readBarrier'>,
  volumes: Pick<VolumeIo, 'proveAncestry'> | undefined,
  nodeId: NodeId,
  signal: AbortSignal,
): Promise<ProofResult> {
  // The caller has just returned, and a manager that still takes it for down would not connect to it.
  await manager.readBarrier(signal);
  return { isComplete: (await volumes?.proveAncestry(nodeId, signal)) ?? false };
}

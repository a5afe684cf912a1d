/**
 * Keeps a task from starting on older data, after a disk or the cluster's state has gone back in time, by comparing the
 * node's volumes with their standbys first. The simulator runs it too. See docs/design/copies.md.
 */
import type { CheckVolume } from '../../agent/index.ts';
import { type Clock, type Log, messageOf, withTimeout } from '../../base/index.ts';
import type { VolumeIo } from '../../control/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { AncestryProof, ExpectedVolume, NodeId } from '../../model/index.ts';
import { nodeAncestry } from '../../rpc/index.ts';
import { nodeError } from '../errors.ts';
import type { MemberConnections } from './member-connections.ts';

/** A start checks each of its volumes several times. While a standby is silent, only the first check waits for it. */
const RETRY_MS = 60_000;

export interface AncestryProofOptions {
  readonly clock: Clock;
  readonly log: Pick<Log, 'warn'>;
  /**
   * Returns the epoch of the cluster, or `undefined` before the first session. A task with a standby starts only after
   * that, and other tasks must not wait for a manager.
   */
  readonly epoch: () => number | undefined;
  readonly requestProof: (signal: AbortSignal) => Promise<AncestryProof>;
  /** Nobody has replaced the disk under a running task, so these volumes need not wait for a silent standby. */
  readonly volumesInUseAtStart: ReadonlySet<string>;
}

/**
 * Returns a check that first has the node's volumes compared with their standbys. A divergence is then in the volume's
 * mark, where `check` finds it. One complete proof is enough for each epoch, because a disk is replaced only while the
 * daemon is down, and the store goes back in time only with a new epoch.
 *
 * After such a restore, the store can lack a failover. The leader's volume checks find the newer data on its node and
 * make new tasks wait, but a task can be assigned before that. The proof keeps that task from starting. It marks nothing,
 * because the user may still choose this node's data.
 *
 * The first task of a volume waits until its standby, or what the managers know of that copy, shows that the disk is current.
 * A new generation does not wait, because a failover, a restore or a user has just chosen that data.
 */
export function withAncestryProof(check: CheckVolume, options: AncestryProofOptions): CheckVolume {
  const { clock, log, epoch, requestProof, volumesInUseAtStart } = options;
  const deadline = { timeoutMs: nodeAncestry.timeoutMs, what: 'asking the standbys for their copies' };
  /** The last result, or `undefined` if no manager has responded. */
  let result: AncestryProof | undefined;
  let pending: Promise<void> | undefined;
  let epochOfProof: number | undefined;
  let nextProofAt = Number.NEGATIVE_INFINITY;
  /** The IDs of the records that have passed the check since the daemon started. */
  const accepted = new Set<string>();

  async function prove(): Promise<void> {
    epochOfProof = epoch();
    nextProofAt = clock.now() + RETRY_MS;
    try {
      result = await withTimeout(clock, deadline, requestProof);
      if (result.isComplete) nextProofAt = Number.POSITIVE_INFINITY;
    } catch (error) {
      result = undefined;
      log.warn({ reason: messageOf(error) }, 'failed to compare the volumes with their standbys');
    }
  }

  const isSuperseded = ({ ID }: ExpectedVolume) => result?.supersededIds?.includes(ID) === true;

  function isInDoubt({ ID, Name, State }: ExpectedVolume): boolean {
    if (epoch() === undefined || State !== 'marked' || accepted.has(ID) || volumesInUseAtStart.has(Name)) return false;
    return result === undefined || result.unprovenIds?.includes(ID) === true;
  }

  function isProofDue(expected: ExpectedVolume): boolean {
    if (epoch() === undefined) return false;
    return epoch() !== epochOfProof || clock.now() >= nextProofAt || isSuperseded(expected) || isInDoubt(expected);
  }

  return async (expected, signal) => {
    if (!expected.IsPooled || expected.State === 'new') return await check(expected, signal);
    if (pending === undefined && isProofDue(expected))
      pending = prove().finally(() => {
        pending = undefined;
      });
    await pending;
    if (isSuperseded(expected)) return { problem: 'superseded' };
    if (isInDoubt(expected)) throw nodeError('standby-silent', { volume: expected.Name });
    const found = await check(expected, signal);
    if (found.problem === undefined && epoch() !== undefined) accepted.add(expected.ID);
    return found;
  };
}

/** Asks all other managers at once unless the local one is up to date, because there is no time for a second attempt. */
export function requestAncestryProof(
  { authoritativeManager, knownManagers, peers }: MemberConnections,
  volumes: VolumeIo | undefined,
  nodeId: NodeId,
  signal: AbortSignal,
): Promise<AncestryProof> {
  if (authoritativeManager !== undefined) return serveAncestryProof(authoritativeManager, volumes, nodeId, signal);
  return Promise.any(knownManagers.rotated().map((target) => peers.call(target, nodeAncestry, undefined, { signal })));
}

/** Handles the request from `requestAncestryProof`. */
export async function serveAncestryProof(
  manager: Pick<Manager, 'readBarrier'>,
  volumes: Pick<VolumeIo, 'proveAncestry'> | undefined,
  nodeId: NodeId,
  signal: AbortSignal,
): Promise<AncestryProof> {
  // The caller has just returned, and a manager that still takes it for down would not connect to it.
  await manager.readBarrier(signal);
  return (await volumes?.proveAncestry(nodeId, signal)) ?? { isComplete: false };
}

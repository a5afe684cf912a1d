/**
 * Does the leader's I/O for failovers, and for moves to a standby. Each stages a clone of the standby's copy, which a
 * later step swaps into the place of the volume.
 */
import { assert, RucheError, sleep, withTimeout } from '../../base/index.ts';
import {
  chooseCopy,
  hasRejoinedWithoutTasks,
  nodeFencedAt,
  planRetirement,
  planSyncOfMove,
  type StepInput,
  type SyncPlan,
  templatesOfMove,
  type VolumeOperationIo,
} from '../../control/index.ts';
import { type Node, promotedRecordIds, sourceAs, volumesOfOperation } from '../../model/index.ts';
import type { HostState } from '../../rpc/index.ts';
import { failed } from '../errors.ts';
import type { StandbyRunner, StandbyRunnerOptions } from './runner.ts';

const DESCRIBE_TIMEOUT_MS = 30_000;
/** The time limit for cloning a snapshot. A clone waits until the pool has written its dirty data. */
const CLONE_TIMEOUT_MS = 5 * 60_000;
/**
 * The time limit for pulling an image. It is longer than the node's own limit, so that the node's more detailed error
 * is the one reported.
 */
const PREPARE_TIMEOUT_MS = 70 * 60_000;
/** The pause between two probes of a host that responds. */
const PROBE_INTERVAL_MS = 1_000;

export interface StandbyStepOptions extends StandbyRunnerOptions {
  readonly runner: StandbyRunner;
  /** Asks the host of a node that is down about its tasks. */
  readonly probeHost: (node: Node) => Promise<HostState>;
}

/** Returns the steps of volume operations that use a standby's copy. The simulator runs them too. See docs/design/standby.md. */
export function standbySteps({
  clock,
  manager,
  transport,
  runner,
  probeHost,
}: StandbyStepOptions): Pick<VolumeOperationIo, 'promote' | 'catchUp' | 'sendLast'> {
  /**
   * Stages a clone of each of the standby's snapshots. If a sync replaces the copy meanwhile, a clone fails, and the
   * next attempt stages all volumes again.
   */
  function stageClones({ ID: operationId, Spec }: StepInput, snapshotIds: readonly string[], signal: AbortSignal) {
    const { NodeID, Hostname } = Spec.Target;
    const deadline = { timeoutMs: CLONE_TIMEOUT_MS, what: `preparing the copy on ${Hostname}`, signal };
    return Array.fromAsync(Spec.Volumes, ({ Volume: volume }, at) => {
      const id = snapshotIds[at];
      assert(id !== undefined, 'each volume has a snapshot');
      return withTimeout(clock, deadline, (inner) =>
        transport.cloneSnapshot(NodeID, id, { operationId, volume }, inner),
      );
    });
  }

  /**
   * Reports whether the tasks of a node that is down may outlive their leases. The managers cannot tell a hanging daemon
   * from a dead host, and a hanging daemon stops no task. So a host that responds must show that its tasks have stopped.
   *
   * A host that is booting or joining can show that a moment later, so it has until the end of the fencing delay. Silence
   * no longer counts then, because a single lost packet would look the same.
   */
  async function mayStillWrite(primary: Node, signal: AbortSignal): Promise<boolean> {
    let state = await probeHost(primary);
    if (state === 'silent') return false;
    while (state !== 'idle' && !hasRejoinedWithoutTasks(manager().view(), primary)) {
      if (manager().storeNow() >= (nodeFencedAt(primary) ?? 0)) return true;
      await sleep(clock, PROBE_INTERVAL_MS, signal);
      signal.throwIfAborted();
      state = await probeHost(primary);
    }
    return false;
  }

  function requireSync(move: StepInput) {
    const plan = planSyncOfMove(manager().view(), move.Spec);
    if (plan === undefined) throw failed(`${move.Spec.Target.Hostname} is no longer a usable standby`);
    return plan;
  }

  /**
   * Moves the target's superseded volumes to its trash. The background job usually does that, but the data can move
   * back before it has run, as when the nodes reboot one after another.
   */
  async function retireOldVolumes({ to, volumes }: SyncPlan, signal: AbortSignal): Promise<void> {
    const deadline = { timeoutMs: CLONE_TIMEOUT_MS, what: 'taking a snapshot of the superseded volume', signal };
    for (const { recordId } of volumes) {
      const record = manager().view().get('volumeRecord', recordId);
      const retirement = record && planRetirement(manager().view(), record, to);
      if (retirement === undefined) continue;
      try {
        await withTimeout(clock, deadline, (inner) => transport.retire(retirement, inner));
      } catch (error) {
        // Ignore a failure, because old data must not prevent the move. The swap moves that data to the trash.
        if (!(error instanceof RucheError && error.code === 'volume-node-failed')) throw error;
      }
    }
  }

  return {
    async promote(failover, signal) {
      const { Target } = failover.Spec;
      const { NodeID, Hostname, DownSince } = sourceAs('standby', failover);
      const primary = manager().view().get('node', NodeID);
      if (DownSince !== undefined && primary?.Status.State === 'down' && (await mayStillWrite(primary, signal)))
        return { refusal: `the host of ${Hostname} still responds, so its tasks may still run` };

      const deadline = { timeoutMs: DESCRIBE_TIMEOUT_MS, what: `asking ${Target.Hostname} for its copy`, signal };
      const inventory = await withTimeout(clock, deadline, (inner) =>
        transport.describeStandby(Target.NodeID, promotedRecordIds(failover), inner),
      );
      const copy = chooseCopy(manager().view(), failover, inventory, manager().storeNow());
      if ('refusal' in copy) return copy;
      return { Receipts: await stageClones(failover, copy.snapshotIds, signal), CopiedAt: copy.confirmedAt };
    },
    async catchUp(move, signal) {
      const { NodeID, Hostname } = move.Spec.Target;
      const deadline = { timeoutMs: PREPARE_TIMEOUT_MS, what: `pulling the images on ${Hostname}`, signal };
      await withTimeout(clock, deadline, (inner) =>
        runner.prepareMove(NodeID, templatesOfMove(manager().view(), move), inner),
      );
      const plan = requireSync(move);
      await runner.syncForMove(plan, signal);
      await retireOldVolumes(plan, signal);
      return undefined;
    },
    async sendLast(move, signal) {
      const plan = requireSync(move);
      const names = volumesOfOperation(move);
      const copy = await runner.syncForMove({ ...plan, stoppedVolumes: names }, signal);
      const snapshotIds = names.flatMap(
        (name) => copy.snapshotIds[plan.volumes.findIndex((each) => each.name === name)] ?? [],
      );
      return { Receipts: await stageClones(move, snapshotIds, signal) };
    },
  };
}

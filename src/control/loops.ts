import { unreachable } from '../base/index.ts';
import { cloneLoop, drillScheduleLoop } from './cluster/clones/index.ts';
import { featureLevelLoop } from './cluster/feature-level/index.ts';
import { recoveryLoop } from './cluster/recovery/index.ts';
import { rootRotationLoop } from './cluster/root-rotation/index.ts';
import {
  awaitsDeparture,
  conversionLoop,
  failoverLoop,
  operationCreation,
  planDataRollback,
  planUpgrade,
  volumeStepCreation,
} from './data/operations/index.ts';
import { leaseLoop, standbyLoop } from './data/standby/index.ts';
import { allocateLoop } from './network/allocator/index.ts';
import { affinityLoop } from './placement/affinity/index.ts';
import { isolationLoop, stuckTaskLoop } from './placement/conditions/index.ts';
import { enforceLoop } from './placement/enforcer/index.ts';
import { rebalanceLoop } from './placement/rebalance/index.ts';
import { scheduleLoop } from './placement/scheduler/index.ts';
import { evictionPauseLoop } from './replicas/eviction-pause/index.ts';
import { orphanLoop } from './replicas/orphan/index.ts';
import { primaryLoop } from './replicas/primary/index.ts';
import { restartLoop } from './replicas/restart/index.ts';
import type { Loop } from './runtime/loop.ts';
import { pipeline } from './runtime/pipeline.ts';
import { cronLoop } from './services/cron/index.ts';
import { globalLoop } from './services/global/index.ts';
import { globalJobLoop, replicatedJobLoop } from './services/jobs/index.ts';
import { reapLoop } from './services/reaper/index.ts';
import { replicateLoop } from './services/replicated/index.ts';
import { updateLoop } from './services/update/index.ts';
import { type CreateOperation, routeTransferLoop, stackLoop, trashExpiryLoop } from './stacks/deployment/index.ts';
import { previewHostLoop } from './stacks/previews/host-loop.ts';
import { runExpiryLoop } from './stacks/run/index.ts';
import { holdLoop } from './volumes/holds/index.ts';
import { volumeRecordLoop } from './volumes/records/index.ts';

/**
 * Creates the leader's control loops in execution order.
 *
 * The service loops form one pipeline that writes a single Raft entry: it handles stopped tasks, scales services,
 * advances rolling updates, and then allocates and schedules the new tasks. Primaries, root CA rotation, the feature level, the
 * deployments of stacks, the transfers of routes, the host names of previews, clones and their schedules, recoveries, conversions, standbys, their leases and failovers, and the expiry of one-off tasks and of the trash have separate loops.
 */
export function createLoops(pipelineLoops: readonly Loop[] = serviceLoops()): readonly Loop[] {
  return [
    pipeline('services', pipelineLoops),
    primaryLoop(),
    rootRotationLoop(),
    featureLevelLoop(),
    stackLoop(createOperation),
    routeTransferLoop(),
    previewHostLoop(),
    cloneLoop(),
    drillScheduleLoop(),
    runExpiryLoop(),
    trashExpiryLoop(),
    recoveryLoop(),
    conversionLoop(),
    standbyLoop(),
    leaseLoop(),
    failoverLoop(),
  ];
}

const createOperation: CreateOperation = (view, request, now) => {
  const { id, stack } = request;
  switch (request.kind) {
    case 'step':
      return volumeStepCreation(view, id, request.step, now);
    case 'rollback':
      return operationCreation(view, id, planDataRollback(view, stack.Spec.Name, request.snapshot), now);
    case 'upgrade':
      return operationCreation(view, id, planUpgrade(view, stack, request.upgrade), now);
    default:
      return unreachable(request);
  }
};

/** Creates the individual loops of the service pipeline, in order. */
export function serviceLoops(): readonly Loop[] {
  return [
    evictionPauseLoop(),
    volumeRecordLoop(),
    enforceLoop(),
    isolationLoop(),
    stuckTaskLoop(),
    orphanLoop(),
    restartLoop(awaitsDeparture),
    affinityLoop(),
    replicateLoop(),
    globalLoop(),
    replicatedJobLoop(),
    globalJobLoop(),
    cronLoop(),
    updateLoop(),
    rebalanceLoop(),
    holdLoop(),
    allocateLoop(),
    scheduleLoop(),
    reapLoop(),
  ];
}

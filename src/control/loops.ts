import { affinityLoop } from './affinity/index.ts';
import { allocateLoop } from './allocator/index.ts';
import { isolationLoop, stuckTaskLoop } from './conditions/index.ts';
import { cronLoop } from './cron/index.ts';
import { enforceLoop } from './enforcer/index.ts';
import { evictionPauseLoop } from './eviction-pause/index.ts';
import { featureLevelLoop } from './feature-level/index.ts';
import { globalLoop } from './global/index.ts';
import { holdLoop } from './holds/index.ts';
import { globalJobLoop, replicatedJobLoop } from './jobs/index.ts';
import { orphanLoop } from './orphan/index.ts';
import { primaryLoop } from './primary/index.ts';
import { reapLoop } from './reaper/index.ts';
import { rebalanceLoop } from './rebalance/index.ts';
import { recoveryLoop } from './recovery/index.ts';
import { replicateLoop } from './replicated/index.ts';
import { restartLoop } from './restart/index.ts';
import { rootRotationLoop } from './root-rotation/index.ts';
import { runExpiryLoop } from './run/index.ts';
import type { Loop } from './runtime/loop.ts';
import { pipeline } from './runtime/pipeline.ts';
import { scheduleLoop } from './scheduler/index.ts';
import { routeTransferLoop, stackLoop } from './stack/index.ts';
import { updateLoop } from './update/index.ts';
import { volumeLocationLoop, volumeRecordLoop } from './volumes/index.ts';

/**
 * Creates the leader's control loops in execution order.
 *
 * The service loops form one pipeline that writes a single Raft entry: it handles stopped tasks, scales services,
 * advances rolling updates, and then allocates and schedules the new tasks. Primaries, root CA rotation, the feature level, the
 * deployments of stacks, the transfers of routes, recoveries and the expiry of one-off tasks have separate loops.
 */
export function createLoops(pipelineLoops: readonly Loop[] = serviceLoops()): readonly Loop[] {
  return [
    pipeline('services', pipelineLoops),
    primaryLoop(),
    rootRotationLoop(),
    featureLevelLoop(),
    stackLoop(),
    routeTransferLoop(),
    runExpiryLoop(),
    recoveryLoop(),
  ];
}

/** Creates the individual loops of the service pipeline, in order. */
export function serviceLoops(): readonly Loop[] {
  return [
    evictionPauseLoop(),
    volumeLocationLoop(),
    volumeRecordLoop(),
    enforceLoop(),
    isolationLoop(),
    stuckTaskLoop(),
    orphanLoop(),
    restartLoop(),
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

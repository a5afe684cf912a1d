import { allocateLoop } from './allocator/index.ts';
import { brakeLoop } from './eviction-pause/index.ts';
import { enforceLoop } from './enforcer/index.ts';
import { featureLevelLoop } from './feature-level/index.ts';
import { globalLoop } from './global/index.ts';
import { globalJobLoop, replicatedJobLoop } from './jobs/index.ts';
import type { Loop } from './runtime/loop.ts';
import { orphanLoop } from './orphan/index.ts';
import { pipeline } from './runtime/pipeline.ts';
import { reapLoop } from './reaper/index.ts';
import { replicateLoop } from './replicated/index.ts';
import { restartLoop } from './restart/index.ts';
import { rootRotationLoop } from './root-rotation/index.ts';
import { scheduleLoop } from './scheduler/index.ts';
import { updateLoop } from './update/index.ts';

/**
 * The loops that a leader runs, in the order to run them. Those for services are one pipeline: what ended is followed up first, then
 * services are brought to their number, then rolled out; what came of it is allocated and placed, all in one log entry. The root of the
 * cluster's certificates and its feature level have loops of their own.
 */
export function createLoops(ofServices: readonly Loop[] = serviceLoops()): readonly Loop[] {
  return [pipeline('services', ofServices), rootRotationLoop(), featureLevelLoop()];
}

/** The loops of the pipeline one by one. */
export function serviceLoops(): readonly Loop[] {
  return [
    brakeLoop(),
    enforceLoop(),
    orphanLoop(),
    restartLoop(),
    replicateLoop(),
    globalLoop(),
    replicatedJobLoop(),
    globalJobLoop(),
    updateLoop(),
    allocateLoop(),
    scheduleLoop(),
    reapLoop(),
  ];
}

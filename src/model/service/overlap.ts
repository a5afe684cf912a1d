/** What matters when the old and the new task of a service run at once. */

import { labelValue } from '../labels/lookup.ts';
import type { Mount } from '../spec/container-spec.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { networkVolumeMounts, potentialDataMounts } from '../volume/local-volumes.ts';
import { updatePolicy } from './policies.ts';
import { isJob } from './service.ts';

export const ROLLOUT_BLOCKS = ['UpdateConfig', 'RollbackConfig'] as const;
export type RolloutBlock = (typeof ROLLOUT_BLOCKS)[number];

/** Returns a mount that both tasks can write to. An anonymous volume belongs to one task. */
export function sharedWritableMount(spec: ServiceSpec): Mount | undefined {
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  return mounts.find(({ Type, Source, ReadOnly }) => Type !== 'tmpfs' && Source && !ReadOnly);
}

/** Returns a mount with data that the old and the new task both write to, if an update or a rollback starts the new one first. */
function overlappedMount(spec: ServiceSpec, block: RolloutBlock): Mount | undefined {
  if (spec[block]?.Order !== 'start-first' || isJob(spec)) return undefined;
  // The host paths of a global service have no records, but they are data too.
  const { Mode: _mode, ...asReplicated } = spec;
  return [...potentialDataMounts(asReplicated), ...networkVolumeMounts(spec)].find(({ ReadOnly }) => !ReadOnly);
}

/** Like `overlappedMount`, but only for an overlap that the running service does not have already. */
export function findNewOverlap(spec: ServiceSpec, live: ServiceSpec | undefined): Mount | undefined {
  const added = ROLLOUT_BLOCKS.filter((block) => live === undefined || overlappedMount(live, block) === undefined);
  return added.flatMap((block) => overlappedMount(spec, block) ?? [])[0];
}

export const STRATEGY_LABEL = 'ruche.update.strategy';

/**
 * Reports whether an update may replace all other tasks together once its first new task works. Tasks that share data are excluded,
 * because they must stay on its node, where the scheduler stops the old task of each one that does not fit.
 */
export function mayReplaceTogether(spec: ServiceSpec): boolean {
  if (labelValue(spec, STRATEGY_LABEL) !== 'one-then-all') return false;
  const { order, parallelism, delayMs } = updatePolicy(spec);
  return order === 'start-first' && parallelism === 1 && delayMs === 0 && sharedWritableMount(spec) === undefined;
}

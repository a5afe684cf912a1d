/** What matters when the old and the new task of a service run at once. */

import { labelValue } from '../labels/lookup.ts';
import type { Mount } from '../spec/container-spec.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { IMPLICIT_VOLUME_LABEL } from '../volume/volume-record.ts';
import { isExclusive } from './exclusive.ts';
import { updatePolicy } from './policies.ts';

export const ROLLOUT_BLOCKS = ['UpdateConfig', 'RollbackConfig'] as const;
export type RolloutBlock = (typeof ROLLOUT_BLOCKS)[number];

/** Returns a mount that both tasks can write to. An anonymous volume belongs to one task. */
export function sharedWritableMount(spec: ServiceSpec): Mount | undefined {
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  return mounts.find(({ Type, Source, ReadOnly }) => Type !== 'tmpfs' && Source && !ReadOnly);
}

/** Version 0.6 stored `stop-first` for a service with an implicit volume or a lease, whatever its file said. */
export function mayHaveOverriddenOrder(spec: ServiceSpec, block: RolloutBlock): boolean {
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  const hasImplicitVolume = mounts.some(({ VolumeOptions }) => VolumeOptions?.Labels?.[IMPLICIT_VOLUME_LABEL]);
  return spec[block]?.Order === 'stop-first' && (isExclusive(spec.Labels) || hasImplicitVolume);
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

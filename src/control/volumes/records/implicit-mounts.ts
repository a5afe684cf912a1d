/**
 * An implicit volume is a named volume that a deployment mounts in place of an anonymous volume or a `VOLUME` of the
 * image, so that the data outlives the container. This file adds such mounts to specs.
 */
import {
  anonymousPaths,
  dataMounts,
  isScheduled,
  isWithinPath,
  type Mount,
  normalPath,
  type ServiceSpec,
  STACK_LABEL,
  serviceModeKind,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { implicitMounts } from './mounts.ts';

/**
 * Gives the next spec of a service the implicit volumes of its current one, if their data exists. A spec from before
 * they were named, or from `docker stack deploy`, would otherwise start empty. Returns `next` itself if it lacks none.
 *
 * @param options.keepsNested Whether that includes a volume below another mount, whose files it hides.
 */
export function keepImplicitVolumes(
  view: View,
  next: ServiceSpec,
  current: ServiceSpec | undefined,
  { keepsNested = true } = {},
): ServiceSpec {
  const missing = implicitMounts(current).filter((mount) => {
    const [record] = view.find('volumeRecord', 'volume', mount.Source ?? '');
    const path = targetOf(mount);
    if (record === undefined || !anonymousPaths(next, [path]).includes(path)) return false;
    return keepsNested || !dataMounts(next).some((parent) => isWithinPath(path, targetOf(parent)));
  });
  if (missing.length === 0 || next.Labels?.[STACK_LABEL] !== current?.Labels?.[STACK_LABEL]) return next;
  const canHaveData =
    (serviceModeKind(next) === 'replicated' || isScheduled(next)) && volumeAffinityOf(next) !== 'none';
  return canHaveData ? withImplicitMounts(next, missing) : next;
}

/**
 * Adds mounts of implicit volumes to a spec, with the settings that data needs: the tasks stay on their node, and the
 * old task stops before the new one opens the volume.
 */
export function withImplicitMounts(spec: ServiceSpec, added: readonly Mount[]): ServiceSpec {
  if (added.length === 0) return spec;
  const { TaskTemplate, UpdateConfig, RollbackConfig } = spec;
  const others = mountsOf(spec).filter((mount) => !added.some(({ Target }) => Target === targetOf(mount)));
  const ContainerSpec = { ...TaskTemplate?.ContainerSpec, Mounts: [...others, ...added] };
  return {
    ...spec,
    Labels: { 'ruche.volume.affinity': 'require', ...spec.Labels },
    TaskTemplate: { ...TaskTemplate, ContainerSpec },
    ...(UpdateConfig && { UpdateConfig: { ...UpdateConfig, Order: 'stop-first' } }),
    ...(RollbackConfig && { RollbackConfig: { ...RollbackConfig, Order: 'stop-first' } }),
  };
}

export function mountsOf(spec: ServiceSpec): readonly Mount[] {
  return spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
}

export function targetOf({ Target = '' }: Mount): string {
  return normalPath(Target);
}

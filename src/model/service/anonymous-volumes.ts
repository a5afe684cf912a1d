/** Decides which anonymous volumes of a service a deployment keeps. A `VOLUME` of the image is an anonymous volume too. */
import { formatList } from '../../base/index.ts';
import { labelValue } from '../labels/lookup.ts';
import type { Mount } from '../spec/container-spec.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { hasOneReplica, isIgnoredMount, isScratchPath, normalPath, volumeAffinityOf } from '../volume/local-volumes.ts';
import { isAutoscaled } from './autoscale.ts';
import { desiredReplicas, serviceModeKind } from './policies.ts';
import { isScheduled } from './scheduled-job.ts';
import { isJob } from './service.ts';

export function isAnonymous({ Type, Source, ReadOnly, VolumeOptions }: Mount): boolean {
  return Type === 'volume' && !Source && !ReadOnly && VolumeOptions?.DriverConfig === undefined;
}

/**
 * Returns the paths at which a service gets an anonymous volume. A mount of a parent directory does not replace the
 * `VOLUME` of an image.
 */
export function anonymousPaths(spec: ServiceSpec, imageVolumes: readonly string[]): string[] {
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  const targetOf = ({ Target = '' }: Mount) => normalPath(Target);
  const declared = mounts.filter(isAnonymous).map(targetOf);
  const inherited = imageVolumes.filter((path) => !mounts.some((mount) => targetOf(mount) === path));
  return [...new Set([...declared, ...inherited])].filter((Target) => !isIgnoredMount(spec, { Target })).sort();
}

export function hasSeveralReplicas(spec: ServiceSpec): boolean {
  return desiredReplicas(spec) > 1 || isAutoscaled(spec);
}

/** Returns why each task gets an anonymous volume afresh, or `undefined` if a deployment keeps it. */
export function scratchReason(spec: ServiceSpec, path: string): string | undefined {
  if (isScratchPath(path)) return 'that path is for temporary files';
  if (isScheduled(spec) && !hasOneReplica(spec)) return 'each run has several tasks';
  if (!isScheduled(spec) && serviceModeKind(spec) !== 'replicated')
    return `the service is ${isJob(spec) ? 'a job' : 'global'}`;
  if (!isJob(spec) && hasSeveralReplicas(spec)) return 'the service can have several replicas';
  if (volumeAffinityOf(spec) === 'none') return 'the service has ruche.volume.affinity=none';
  return undefined;
}

/** Reports whether a service has an anonymous volume afresh only because of the number of its tasks. Compose would keep it. */
export function losesAnonymousData(spec: ServiceSpec, path: string): boolean {
  const mayBeData = !isScratchPath(path) && (!isJob(spec) || isScheduled(spec)) && volumeAffinityOf(spec) !== 'none';
  return mayBeData && scratchReason(spec, path) !== undefined;
}

/** Says why a deployment refuses some of these anonymous volumes, and which line accepts their loss. */
export function describeLostPaths(
  spec: ServiceSpec,
  paths: readonly string[],
): { readonly reason: string; readonly line: string } | undefined {
  const lost = paths.filter((path) => losesAnonymousData(spec, path));
  const [first] = lost;
  if (first === undefined) return undefined;
  const ignored = [...(labelValue(spec, 'ruche.volume.ignore') ?? []), ...lost].join(',');
  return {
    reason: `what is written to ${formatList(lost)} would be lost with each task, because ${scratchReason(spec, first)}; to keep it, mount a named volume, as in "data:${first}"`,
    line: `deploy: {labels: {ruche.volume.ignore: "${ignored}"}}`,
  };
}

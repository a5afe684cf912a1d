import { modelError } from '../errors.ts';
import { labelValue } from '../labels/lookup.ts';
import { MAX_CANARY_REPLICAS } from '../labels/value-types.ts';
import { hasFixedHostPort } from '../spec/ports.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { dataMounts, localVolumeMounts } from '../volume/local-volumes.ts';
import { IMPLICIT_VOLUME_LABEL } from '../volume/volume-record.ts';
import { desiredReplicas, serviceModeKind } from './policies.ts';
import type { Service } from './service.ts';

/** Returns how many replicas an update to this spec changes before it waits, or `undefined` if it does not wait. */
export function canarySize(spec: ServiceSpec): number | undefined {
  const size = labelValue(spec, 'ruche.update.canary');
  if (size === undefined) return undefined;
  if (size.unit === 'replicas') return size.value;
  return Math.min(MAX_CANARY_REPLICAS, Math.ceil((desiredReplicas(spec) * size.value) / 100));
}

/**
 * Returns the version of the task template that a slot must run. Until a canary is promoted, that is the previous
 * version for all other slots.
 */
export function specVersionOfSlot({ Internal }: Service, slot: number): number {
  const { Canary, SpecVersion, PreviousSpecVersion = SpecVersion } = Internal;
  return Canary === undefined || Canary.Slots.includes(slot) ? SpecVersion : PreviousSpecVersion;
}

/** Returns the number of slots that a service fills. It exceeds the replica count if a canary would otherwise be alone. */
export function desiredSlots({ Spec, Internal: { Canary, SkippedRun } }: Service): number {
  if (SkippedRun === 'no-tasks') return 0;
  const replicas = desiredReplicas(Spec);
  return Canary === undefined || replicas === 0 ? replicas : Math.max(replicas, Canary.Slots.length + 1);
}

/** Returns the specs from which the service creates tasks: the current one, and during a canary the previous one. */
export function specsInUse(service: Pick<Service, 'Spec'> & Partial<Service>): readonly ServiceSpec[] {
  const { Spec, PreviousSpec, Internal } = service;
  return Internal?.Canary === undefined || PreviousSpec === undefined ? [Spec] : [Spec, PreviousSpec];
}

/** Throws if a spec has canary labels that cannot take effect. */
export function checkCanaryLabels(spec: ServiceSpec): void {
  if (labelValue(spec, 'ruche.update.canary') === undefined) {
    if (spec.Labels?.['ruche.update.promote'] !== undefined)
      throw modelError('label-needs-label', { label: 'ruche.update.promote', required: 'ruche.update.canary' });
    return;
  }
  const reject = (reason: string) => modelError('canary-unsupported', { reason });
  if (serviceModeKind(spec) !== 'replicated') throw reject('only a replicated service has a share of tasks to try');
  if (hasFixedHostPort(spec)) throw reject('clients reach a fixed host port on one node, not through a load balancer');
  // These mounts are easy to overlook, and they may only be scratch space.
  const unnamed = dataMounts(spec).find(
    ({ Type, VolumeOptions }) => Type !== 'volume' || VolumeOptions?.Labels?.[IMPLICIT_VOLUME_LABEL] !== undefined,
  );
  if (unnamed !== undefined)
    throw reject(
      `two versions cannot share the data in ${unnamed.Target}, unless the label ruche.volume.ignore lists that path as scratch space or shared storage`,
    );
  if (localVolumeMounts(spec.TaskTemplate).length > 0)
    throw reject('the old version might not be able to use a local volume that the new one has written');
}

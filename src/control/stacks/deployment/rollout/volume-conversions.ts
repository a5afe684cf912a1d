/**
 * Adding or removing the label `ruche.volume.snapshots` converts a volume: it is copied into the node's btrfs pool, or
 * out of it. A deployment announces these conversions in its plan, and waits for them.
 *
 * Store time is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */
import { formatBytes, formatList, type Instant, unreachable } from '../../../../base/index.ts';
import {
  describeVolumes,
  hasSnapshots,
  isHostPath,
  isJob,
  oldCopiesOf,
  removalsOf,
  type Service,
  subjectOfOperation,
  type VolumeRecord,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import {
  conversionState,
  conversionsOf,
  findUnheldTask,
  locateReplica,
  placedVolumeOf,
  servicesOfRecord,
  takesSnapshotsOf,
  writesTo,
} from '../../../volumes/records/index.ts';
import type { ServiceChange } from '../revisions/compare.ts';
import { nameOfSpec, stackOfSpec } from '../revisions/lookup.ts';
import type { Readiness } from '../revisions/readiness.ts';
import { checkedSlots } from '../revisions/stack-volumes.ts';

/** The words for the phases of a conversion in the progress of a deployment. */
const PHASE_NAMES: Readonly<Record<string, string>> = {
  staging: 'preparing',
  stopping: 'stopping the tasks',
  finishing: 'copying the last changes and verifying',
  swapping: 'putting the copy in place',
  starting: 'starting the tasks',
};

/** A volume that a deployment moves into the pool or out of it, and the services that stop for that. */
export interface PlannedConversion {
  readonly record: VolumeRecord;
  readonly stopped: readonly string[];
}

/** Predicts which existing volumes will be converted once the stack has its new services. */
export function plannedConversions(view: View, stack: string, changes: readonly ServiceChange[]): PlannedConversion[] {
  const services = changes.flatMap(({ live, desired }) => (desired ? { ID: live?.ID, Spec: desired.Spec } : []));
  const hasPool = [...view.find('volumeRecord', 'stack', stack)].some(({ IsPooled }) => IsPooled);
  const hasLabel = changes.some(({ live, desired }) => [live, desired].some((each) => hasSnapshots(each?.Spec ?? {})));
  if (!hasPool && !hasLabel) return [];
  const uses = services.flatMap((service) => recordsOf(view, service).map((record) => ({ service, record })));
  return [...Map.groupBy(uses, ({ record }) => record)].flatMap(([record, ofRecord]) => {
    const users = [...new Set(ofRecord.map(({ service }) => service))];
    const volume = placedVolumeOf(view, record);
    // Only a writer takes a volume into the pool, but any service of the stack keeps it there.
    const belongsInPool =
      (record.IsPooled ? services : users).some((service) => takesSnapshotsOf(service, volume)) ||
      servicesOfRecord(view, record).some(({ Spec }) => stackOfSpec(Spec) !== stack && hasSnapshots(Spec));
    const isWritten = users.some((service) => writesTo(service, volume));
    if (!isWritten || belongsInPool === (record.IsPooled ?? false)) return [];
    return { record, stopped: users.filter(({ Spec }) => !isJob(Spec)).map(({ Spec }) => nameOfSpec(Spec)) };
  });
}

/** Returns the volumes with data that the replicas of a service will mount. */
function recordsOf(view: View, service: Parameters<typeof locateReplica>[1]): VolumeRecord[] {
  const slots = checkedSlots({ ...service.Spec, Labels: { 'ruche.volume.affinity': 'require' } });
  const located = slots.map((slot) => locateReplica(view, service, slot));
  const records = located.flatMap((data) => (data.kind === 'anywhere' ? [] : data.records));
  return records.filter(({ Name, State }) => State !== 'new' && !isHostPath(Name));
}

export function conversionWarnings(conversions: readonly PlannedConversion[]): string[] {
  const groups = Map.groupBy(conversions, ({ record, stopped }) => `${record.IsPooled} ${stopped}`);
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const { record, stopped } = first;
    const volumes = describeVolumes([...new Set(group.map((each) => each.record.Name))]);
    const copy = `the copy of ${volumes} to storage ${record.IsPooled ? 'without' : 'with'} snapshots`;
    const outage = `${formatList(stopped)} ${stopped.length === 1 ? 'stops' : 'stop'} while ${copy} is completed and verified`;
    return `${stopped.length === 0 ? `the deployment waits for ${copy}` : outage}; the old copy goes to the trash`;
  });
}

/** Keeps a service pending until its volumes are converted, so that its dependents do not start just before it stops. */
export function withConversion(view: View, service: Service, readiness: Readiness, since: Instant): Readiness {
  if (readiness.state === 'failed') return readiness;
  const conversion = conversionState(view, service);
  switch (conversion.state) {
    case 'done': {
      const message = readiness.state === 'settled' ? describeOldCopies(view, service, since) : undefined;
      return message === undefined ? readiness : { ...readiness, message };
    }
    case 'due':
      return { message: 'waiting to copy its volumes', ...readiness, state: 'pending' };
    case 'running': {
      const { Phase, ProgressBytes, TotalBytes = 0, Error: problem } = conversion.operation.Status;
      const user = Phase === 'staging' ? findUnheldTask(view, conversion.operation) : undefined;
      if (user !== undefined)
        return { ...readiness, state: 'pending', message: `waiting to copy its volumes until task ${user.ID} ends` };
      const progress =
        ProgressBytes === undefined
          ? (PHASE_NAMES[Phase] ?? Phase)
          : `${formatBytes(ProgressBytes)} of about ${formatBytes(TotalBytes)}`;
      const message = `copying ${subjectOfOperation(conversion.operation)}: ${problem ?? progress}`;
      // The deployment's deadline does not run while data is copied. That time depends on the size of the data, and has
      // its own limits.
      const suspendsDeadline = Phase === 'staging' || Phase === 'finishing';
      return { ...readiness, state: 'pending', message, ...(suspendsDeadline && { suspendsDeadline }) };
    }
    case 'failed':
      return { ...readiness, state: 'failed', message: conversion.reason };
    default:
      return unreachable(conversion);
  }
}

/**
 * Says how to free the space of the old copies that a service's conversions have put in the trash since a store time.
 */
function describeOldCopies(view: View, service: Service, since: Instant): string | undefined {
  const recent = conversionsOf(view, service).filter(({ Status: { FinishedAt = 0 } }) => FinishedAt >= since);
  const commands = recent.flatMap((conversion) => removalsOf(oldCopiesOf(conversion)).map(({ command }) => command));
  return commands.length === 0
    ? undefined
    : `to free the space of the old copy of its data now, run: ${commands.join('; ')}`;
}

/** A deployment announces and awaits the conversions that follow a change of the label `ruche.volume.snapshots`. */
import { formatBytes, type Instant, unreachable } from '../../../base/index.ts';
import { describeVolumes, hasSnapshots, isHostPath, type Service, subjectOfOperation } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { conversionState, conversionsOf, findUnheldTask } from '../../volumes/records/index.ts';
import { type SpecChange, writtenVolumes } from './handover.ts';
import type { Readiness } from './readiness.ts';

export function conversionWarnings(changes: readonly SpecChange[]): string[] {
  return changes.flatMap(({ name, live, desired }) => {
    if (live === undefined || desired === undefined || hasSnapshots(live.Spec) === hasSnapshots(desired.Spec))
      return [];
    const names = [...writtenVolumes(live.Spec).intersection(writtenVolumes(desired.Spec))].filter(
      (each) => !isHostPath(each),
    );
    if (names.length === 0) return [];
    const direction = hasSnapshots(desired.Spec) ? 'into' : 'out of';
    return `${name} stops while the copy of ${describeVolumes(names)} ${direction} the volume pool is completed and verified; the old copy stays until you remove it`;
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
      return { message: 'waiting to convert its volumes', ...readiness, state: 'pending' };
    case 'running': {
      const { Phase, ProgressBytes, TotalBytes = 0, Error: problem } = conversion.operation.Status;
      const user = Phase === 'staging' ? findUnheldTask(view, conversion.operation) : undefined;
      if (user !== undefined)
        return { ...readiness, state: 'pending', message: `waiting to convert its volumes until task ${user.ID} ends` };
      const progress =
        ProgressBytes === undefined ? Phase : `${formatBytes(ProgressBytes)} of about ${formatBytes(TotalBytes)}`;
      const message = `converting ${subjectOfOperation(conversion.operation)}: ${problem ?? progress}`;
      // The time of these phases depends on the size of the data, and they have their own limits.
      const suspendsDeadline = Phase === 'staging' || Phase === 'finishing';
      return { ...readiness, state: 'pending', message, ...(suspendsDeadline && { suspendsDeadline }) };
    }
    case 'failed':
      return { ...readiness, state: 'failed', message: conversion.reason };
    default:
      return unreachable(conversion);
  }
}

/** Says how to remove what the conversions of a service have left since a store time. */
function describeOldCopies(view: View, service: Service, since: Instant): string | undefined {
  const commands = conversionsOf(view, service).flatMap(({ Spec, Status: { FinishedAt = 0, KeptVolumes = [] } }) =>
    FinishedAt < since || KeptVolumes.length === 0
      ? []
      : `ruche volume rm ${KeptVolumes.join(' ')} --node ${Spec.Target.Hostname}`,
  );
  return commands.length === 0 ? undefined : `to remove the old copy of its data, run: ${commands.join('; ')}`;
}

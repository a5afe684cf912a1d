/** Plans the snapshots, restores and conversions with which a deployment starts. */

import {
  type DataUpgrade,
  type Deployment,
  hasSnapshots,
  isJob,
  type RevisionRecord,
  stackId,
} from '../../../../../model/index.ts';
import { dependentsOf } from '../../../../replicas/state/index.ts';
import { matchesRevision, type ServiceChange } from '../../revisions/compare.ts';
import { planPreReleaseSnapshots, unusable } from '../../rollout/pre-release-snapshots.ts';
import { describeOmittedVolumes, describeSnapshot, planSnapshots } from '../../rollout/release-snapshots.ts';
import { plannedConversions } from '../../rollout/volume-conversions.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import type { Fallback } from '../rollback/fallback.ts';

/** Returns the fields with which a deployment takes or restores snapshots, and the related lines of its plan. */
export function planData(
  { view, stack, origin, restores, databases, skipsSnapshots }: ProposedRevision,
  fallback: Fallback | undefined,
  changes: readonly ServiceChange[],
): {
  record: Pick<RevisionRecord, 'Snapshots'>;
  deployment: Pick<Deployment, 'Checkpoints' | 'Data'>;
  notes: string[];
} {
  if (restores !== undefined) {
    const Data = { Phase: 'requested', Services: changes.map(({ name }) => name), Remaining: restores } as const;
    const note = 'All services of the stack stop while the data is restored. The replaced data is kept.';
    return { record: {}, deployment: { Data }, notes: [note] };
  }
  if (origin !== 'deploy' || fallback === undefined) return { record: {}, deployment: {}, notes: [] };
  // Check whether the services still run the revision that a failure would roll back to. Data that a failed release has
  // left does not belong to that revision.
  const runsFallback = fallback.number === undefined || matchesRevision(view, stack, fallback.content);
  const Snapshots = runsFallback ? planSnapshots(view, stack) : [];
  if (skipsSnapshots && Snapshots.length > 0) {
    // Without these entries, `rollback --data` would restore the older snapshots of a release that has failed before.
    const skipped = Snapshots.map((snapshot) => unusable(snapshot, 'the release has --no-snapshot'));
    return { record: { Snapshots: skipped }, deployment: {}, notes: skipped.map(describeSnapshot) };
  }
  const omissions = runsFallback ? describeOmittedVolumes(view, stack, Snapshots) : [];
  const { preReleaseSnapshots, notes } = planPreReleaseSnapshots(view, changes, Snapshots, databases);
  return {
    record: Snapshots.length > 0 ? { Snapshots } : {},
    deployment: preReleaseSnapshots.length > 0 ? { Checkpoints: preReleaseSnapshots } : {},
    notes: [...Snapshots.map(describeSnapshot), ...omissions, ...notes],
  };
}

/** Tells a stack that gets its first snapshots about the one difference that its applications can notice. */
export function freeSpaceNotes(changes: readonly ServiceChange[]): string[] {
  const hadSnapshots = changes.some(({ live }) => hasSnapshots(live?.Spec ?? {}));
  const getsSnapshots = changes.some(({ desired }) => hasSnapshots(desired?.Spec ?? {}));
  if (hadSnapshots || !getsSnapshots) return [];
  return [
    'A volume with snapshots grows as it is written, but "df" shows at most about 8 GiB free, and a larger "fallocate" fails. If an application needs more at once, set volumePoolFreeBytes on its nodes.',
  ];
}

export function dataStopsOf(
  { view, stack, restores }: ProposedRevision,
  changes: readonly ServiceChange[],
  upgrades: readonly DataUpgrade[],
): Map<string, string> {
  if (restores !== undefined) return new Map(changes.map(({ name }) => [name, 'the data is restored']));
  const stopped = plannedConversions(view, stack, changes).flatMap((conversion) => conversion.stopped);
  const stops = new Map(stopped.map((name) => [name, 'its volumes are copied']));
  const stored = view.get('stack', stackId(stack));
  for (const { Service } of upgrades)
    for (const name of [Service, ...(stored === undefined ? [] : dependentsOf(view, stored, Service))])
      if (!isJob(view.byName('service', name)[0]?.Spec ?? {})) stops.set(name, `the data of ${Service} is upgraded`);
  return stops;
}

/** Plans how each service of a release is compared with its running version. See docs/design/release-checks.md. */
import { COMPARE_LABEL, labelValue, type ReleaseBaseline, type StoredStack } from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { type Warning, warning } from '../../../runtime/write-context.ts';
import { baselineOf, describeChecks, isCompared } from '../comparison/baseline.ts';
import type { Examinations } from '../comparison/examine.ts';
import type { ServiceChange } from '../revisions/compare.ts';
import { hasFailed } from './fallback.ts';
import type { ProposedRevision } from './proposed-revision.ts';

/** The keys of the maps are the names of services. */
interface PlannedComparison {
  readonly baselines: ReadonlyMap<string, ReleaseBaseline>;
  /** How each changed service will be judged, in one line. */
  readonly checks: ReadonlyMap<string, string>;
  readonly warnings: readonly Warning[];
}

/** @param running How the changed services behave now. Without it, and in a rollback, nothing is compared. */
export function planComparison(
  { view, origin, kept }: ProposedRevision,
  stored: StoredStack | undefined,
  changes: readonly ServiceChange[],
  running: Examinations | undefined,
): PlannedComparison {
  const baselines = new Map<string, ReleaseBaseline>();
  const checks = new Map<string, string>();
  const warnings: Warning[] = [];
  if (origin !== 'deploy' || running === undefined) return { baselines, checks, warnings };
  for (const change of changes.filter(({ name }) => !kept?.has(name))) {
    const { name } = change;
    const examination = running.get(name);
    const baseline = chooseBaseline(view, stored, change, running);
    if (baseline !== undefined) baselines.set(name, baseline);
    const description = describeChecks(change, examination, baseline);
    if (description !== undefined) checks.set(name, description);
    for (const gap of examination?.gaps.slice(0, 1) ?? [])
      warnings.push(
        warning('no-check', name, `${name}: the release is not fully compared with the running one: ${gap}`),
      );
  }
  return { baselines, checks, warnings };
}

/**
 * The tasks of a failed release that stay in place keep their baseline. They are not "already broken", so deploying the
 * same release again does not make it succeed.
 */
function chooseBaseline(
  view: View,
  stored: StoredStack | undefined,
  change: ServiceChange,
  running: Examinations,
): ReleaseBaseline | undefined {
  const { name, desired, startsTasks } = change;
  if (desired === undefined || !labelValue(desired.Spec, COMPARE_LABEL)) return undefined;
  const current = isCompared(view, change) ? baselineOf(change, running.get(name)) : undefined;
  const failed = stored !== undefined && hasFailed(stored) ? stored.Deployment.Services : [];
  const earlier = failed.find(({ Name }) => Name === name)?.Baseline;
  if (startsTasks || earlier === undefined) return current;
  if (change.action === 'none') return earlier;
  // The labels of the routes may have changed, so the requests are those of the new spec.
  const Routes = (current?.Routes ?? []).map(({ Name, Request }) => {
    const { Request: _outdated, ...results } = earlier.Routes.find((route) => route.Name === Name) ?? { Name };
    return { ...results, ...(Request && { Request }) };
  });
  return { ...earlier, Routes };
}

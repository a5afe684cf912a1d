/** Plans how each service of a release is compared with its running version. See docs/design/release-checks.md. */
import {
  COMPARE_LABEL,
  httpRoutes,
  labelValue,
  type ReleaseBaseline,
  type StoredStack,
} from '../../../../model/index.ts';
import { type Warning, warning } from '../../../runtime/write-context.ts';
import { baselineOf, comparedChanges, describeChecks, hasWorked } from '../comparison/baseline.ts';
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

/** @param running How the compared services behave now. Without it, and in a rollback, nothing is compared. */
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
  const compared = new Set(comparedChanges(view, changes));
  for (const change of changes) {
    const { name } = change;
    const examination = running.get(name);
    const current = compared.has(change) ? baselineOf(change, examination) : undefined;
    const baseline = chooseBaseline(change, current, failedBaseline(stored, name, kept));
    if (baseline !== undefined) baselines.set(name, baseline);
    for (const gap of examination?.gaps.slice(0, 1) ?? [])
      warnings.push(
        warning('no-check', name, `${name}: the release is not fully compared with the running one: ${gap}`),
      );
  }
  const unchanged = changes.filter(({ action }) => action === 'none');
  const unchangedSites = unchanged.flatMap((change) => workingSites(change, baselines.get(change.name)));
  for (const change of changes) {
    const { name } = change;
    const description = describeChecks(change, running.get(name), baselines.get(name), unchangedSites);
    if (description !== undefined) checks.set(name, description);
  }
  return { baselines, checks, warnings };
}

/** Returns the addresses of a service's routes that can fail the release, such as `shop.example.com/`. */
function workingSites({ desired }: ServiceChange, baseline: ReleaseBaseline | undefined): string[] {
  const working = new Set(baseline?.Routes.filter(hasWorked).map(({ Name }) => Name));
  const routes = httpRoutes(desired?.Spec.Labels).filter(({ Name }) => working.has(Name));
  return routes.map(({ Hosts, Path }) => `${Hosts[0]}${Path}`);
}

/** Returns the baseline that a service had in the stack's last deployment, if that has failed and is still in place. */
function failedBaseline(
  stored: StoredStack | undefined,
  name: string,
  kept: ProposedRevision['kept'],
): ReleaseBaseline | undefined {
  if (stored === undefined || !hasFailed(stored)) return undefined;
  const { Services } = stored.Deployment;
  // A partial deployment is not blamed for a failed release of which it leaves a part alone.
  if (kept?.has(name) && Services.some(({ Name, Action }) => Action !== 'none' && kept.has(Name))) return undefined;
  return Services.find(({ Name }) => Name === name)?.Baseline;
}

/**
 * The tasks of a failed release that stay in place keep their baseline. They are not "already broken", so deploying the
 * same release again does not make it succeed.
 */
function chooseBaseline(
  change: ServiceChange,
  current: ReleaseBaseline | undefined,
  earlier: ReleaseBaseline | undefined,
): ReleaseBaseline | undefined {
  const { desired, startsTasks } = change;
  if (desired === undefined || !labelValue(desired.Spec, COMPARE_LABEL)) return undefined;
  if (startsTasks || earlier === undefined) return current;
  if (change.action === 'none') return earlier;
  // The labels of the routes may have changed, so the requests are those of the new spec.
  const Routes = (current?.Routes ?? []).map(({ Name, Request }) => {
    const { Request: _outdated, ...results } = earlier.Routes.find((route) => route.Name === Name) ?? { Name };
    return { ...results, ...(Request && { Request }) };
  });
  return { ...earlier, Routes };
}

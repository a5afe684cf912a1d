/** Plans how each service of a release is compared with the release before it. See docs/design/release-checks.md. */
import { mayReplaceTogether, type ReleaseBaseline, type StoredStack } from '../../../../../model/index.ts';
import { hasCheck } from '../../../../replicas/state/index.ts';
import { type Warning, warning } from '../../../../runtime/write-context.ts';
import {
  entryPointBaselines,
  hasReadinessRule,
  isCompared,
  listenerRuleOf,
  type Observation,
  observationsOf,
  readinessCheckOf,
  requiredDatabasePort,
} from '../../comparison/baseline.ts';
import { type ComparedChange, describeChecks } from '../../comparison/describe-checks.ts';
import { entryPointsOf, routesOfSpecs } from '../../comparison/entry-points.ts';
import type { Examinations } from '../../comparison/examine.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { contentOf, latestRecord, nameOfSpec } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import { unprovenServices } from './unproven-services.ts';

/** The keys of the maps are the names of services. */
interface PlannedComparison {
  readonly baselines: ReadonlyMap<string, ReleaseBaseline>;
  /** How each changed service will be judged, in one line. */
  readonly checks: ReadonlyMap<string, string>;
  readonly warnings: readonly Warning[];
}

interface ComparisonOptions {
  /** How the stack behaves now. Without it, nothing is compared. */
  readonly running?: Examinations | undefined;
  readonly acceptedStatus?: number | undefined;
}

/** What a failed deployment was compared with. */
interface LastGoodRelease {
  readonly observations: readonly Observation[];
  /** The services that had to keep listening on some port. */
  readonly listeners: ReadonlySet<string>;
  readonly baselines: ReadonlyMap<string, ReleaseBaseline | undefined>;
}

export function planComparison(
  proposed: Pick<ProposedRevision, 'view' | 'origin' | 'kept'>,
  stored: StoredStack | undefined,
  changes: readonly ServiceChange[],
  { running, acceptedStatus }: ComparisonOptions,
): PlannedComparison {
  const { origin } = proposed;
  if (origin === 'removal' || running === undefined) return { baselines: new Map(), checks: new Map(), warnings: [] };
  const lastGood = lastGoodRelease(proposed, stored);
  const hasWork = lastGood !== undefined || changes.some(({ action }) => action !== 'none');
  const releases = [observationsOf(running), lastGood?.observations ?? []];
  const neighbors = routesOfSpecs(changes.flatMap(({ desired }) => desired?.Spec ?? []));

  const compared = changes.map((change): ComparedChange => {
    const { name, desired, startsTasks } = change;
    const examination = running.get(name);
    const entryPoints = desired === undefined ? [] : entryPointsOf(desired.Spec, neighbors);
    const hasOwnRule = hasReadinessRule(change, examination);
    const uncompared = { change, entryPoints, hasOwnRule, baseline: undefined };
    if (!hasWork || desired === undefined || !isCompared(desired.Spec)) return uncompared;

    const EntryPoints = entryPointBaselines(name, entryPoints, releases);
    const wasListening = (startsTasks && examination?.task?.isListening) || lastGood?.listeners.has(name);
    const hasOpenPort = EntryPoints.some(({ WasListening }) => WasListening);
    const holdsTasks = origin === 'deploy' && !hasOwnRule;
    const Listener = holdsTasks && wasListening && !hasOpenPort ? listenerRuleOf(change) : undefined;
    const inheritedPort = lastGood?.baselines.get(name)?.DatabasePort;
    const DatabasePort = requiredDatabasePort(change, examination, inheritedPort);
    if (Listener === undefined && DatabasePort === undefined && EntryPoints.length === 0) return uncompared;
    const baseline: ReleaseBaseline = {
      ...(Listener !== undefined && { Listener }),
      ...(acceptedStatus !== undefined && { AcceptedStatus: acceptedStatus }),
      ...(DatabasePort !== undefined && { DatabasePort }),
      EntryPoints,
    };
    return { ...uncompared, baseline };
  });
  const warnings = [...running].flatMap(([name, { gaps }]) =>
    gaps
      .slice(0, 1)
      .map((gap) =>
        warning('no-check', name, `${name}: the release is not fully compared with the running one: ${gap}`),
      ),
  );
  const baselines = new Map(compared.flatMap(({ change, baseline }) => (baseline ? [[change.name, baseline]] : [])));
  return { baselines, checks: describeChecks(compared), warnings };
}

/** Returns the baselines of a failed release that is still in place, so that neither a repetition nor a fix that does not work can succeed. */
function lastGoodRelease(
  proposed: Pick<ProposedRevision, 'view' | 'origin' | 'kept'>,
  stored: StoredStack | undefined,
): LastGoodRelease | undefined {
  const inherited = unprovenServices(proposed, stored).filter(({ IsLeftOut }) => !IsLeftOut);
  if (stored === undefined || inherited.length === 0) return undefined;
  const baselines = new Map(inherited.map(({ Name, Baseline }) => [Name, Baseline]));
  const observations = contentOf(proposed.view, stored, latestRecord(stored).Number).Services.flatMap(({ Spec }) => {
    const service = nameOfSpec(Spec);
    return entryPointsOf(Spec, []).flatMap((entryPoint) => {
      const results = baselines.get(service)?.EntryPoints.find(({ Name }) => Name === entryPoint.name);
      return results === undefined ? [] : { service, entryPoint, results };
    });
  });
  const listeners = inherited.filter(({ Baseline }) => Baseline?.Listener === 'if-exposed').map(({ Name }) => Name);
  return { observations, listeners: new Set(listeners), baselines };
}

/** Returns the services that will replace their other tasks together, which needs a check for the first one. */
export function oneThenAllServices(
  changes: readonly ServiceChange[],
  baselines: ReadonlyMap<string, ReleaseBaseline>,
): Set<string> {
  const specs = changes.flatMap(({ desired }) => desired?.Spec ?? []);
  const isOneThenAll = ({ name, desired }: ServiceChange) => {
    if (desired === undefined || !mayReplaceTogether(desired.Spec)) return false;
    return hasCheck(desired.Spec) || readinessCheckOf(baselines.get(name), desired.Spec, specs) !== undefined;
  };
  return new Set(changes.filter(isOneThenAll).map(({ name }) => name));
}

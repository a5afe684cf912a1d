/** Formats the line `Check` of a plan: how a service will be verified, and which entry points will not be. */
import { formatList } from '../../../../base/index.ts';
import {
  type EntryPoint,
  type EntryPointBaseline,
  isJob,
  probesOf,
  type ReleaseBaseline,
  type ServiceSpec,
} from '../../../../model/index.ts';
import type { ServiceChange } from '../revisions/compare.ts';
import { hasResponded, hasWorked } from './baseline.ts';

export interface ComparedChange {
  readonly change: ServiceChange;
  /** Those of the new version. */
  readonly entryPoints: readonly EntryPoint[];
  readonly baseline: ReleaseBaseline | undefined;
  /** Whether a health check or a probe decides when a new task is ready. */
  readonly hasOwnRule: boolean;
}

type Site = EntryPoint & { readonly before: EntryPointBaseline };

/** Returns the line of each changed service by its name. A new service has one only if it takes over an entry point. */
export function describeChecks(compared: readonly ComparedChange[]): Map<string, string> {
  const unchanged = compared.filter(({ change }) => change.action === 'none').flatMap(sitesOf);
  const lines = new Map<string, string>();
  for (const each of compared) {
    const { name, action, live, desired, startsTasks } = each.change;
    const own = sitesOf(each);
    if (desired === undefined || isJob(desired.Spec) || action === 'none') continue;
    if (live === undefined && !own.some(({ before }) => hasWorked(before))) continue;
    const sites = [...own, ...unchanged];
    const working = sites.filter(({ before }) => hasResponded(before));
    const rules = [
      ...(startsTasks ? [`a new task must ${describeTaskRule(each, desired.Spec, own)}`] : []),
      ...(working.length > 0 ? [`${formatAddresses(working)} must keep working`] : []),
      ...(sites.some(({ before }) => before.WorkingRequests) ? ["visitors' requests must not start to fail"] : []),
    ];
    // A published port that leads to the same server as a working route needs no request of its own.
    const isCovered = ({ route, port }: Site) => !route && working.some((site) => site.route && site.port === port);
    const unchecked = sites.filter((site) => !working.includes(site) && !isCovered(site));
    const parts = [rules.join(', and '), unchecked.length > 0 && `no GET checks ${formatAddresses(unchecked)}`];
    if (parts.some(Boolean)) lines.set(name, parts.filter(Boolean).join('; '));
  }
  return lines;
}

function sitesOf({ entryPoints, baseline }: ComparedChange): Site[] {
  return entryPoints.map((entryPoint) => {
    const before = baseline?.EntryPoints.find(({ Name }) => Name === entryPoint.name);
    return { ...entryPoint, before: before ?? { Name: entryPoint.name } };
  });
}

function formatAddresses(sites: readonly Site[]): string {
  return formatList(sites.flatMap(({ addresses }) => addresses.slice(0, 1)));
}

function describeTaskRule({ hasOwnRule, baseline }: ComparedChange, spec: ServiceSpec, own: readonly Site[]): string {
  const probes = probesOf(spec.TaskTemplate?.ContainerSpec);
  if (probes.some(({ kind }) => kind === 'Readiness')) return 'pass its readiness probe';
  if (probes.some(({ kind }) => kind === 'Primary')) return 'start, and one must pass the primary probe';
  if (hasOwnRule) return 'pass its health check';
  const ports = new Set(own.filter(({ route, before }) => route || before.WasListening).map(({ port }) => `${port}`));
  if (ports.size > 0) return `listen on port ${formatList([...ports])}`;
  return baseline?.Listener === 'if-exposed' ? 'listen on a port' : 'start and keep running';
}

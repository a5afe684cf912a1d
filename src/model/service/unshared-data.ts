import { httpRoutes } from '../ingress/routes.ts';
import { hasPrimaryProbe } from '../task/probes.ts';
import { affinityRules, affinityTargetNames, requiresSameNode } from './affinity.ts';
import { dataMounts, dataNameOf, rebuildsVolumes } from './local-volumes.ts';
import type { ServiceSpec } from './service-spec.ts';

/**
 * Returns the volumes and host paths whose data several replicas would split between their nodes, although their clients expect
 * each replica to have all of it.
 */
export function unsharedData(spec: ServiceSpec): string[] {
  // A template gives each replica or node its own volume on purpose.
  const names = dataMounts(spec)
    .map(dataNameOf)
    .filter((name) => !name.includes('{{'));
  if (names.length === 0 || expectsOwnCopies(spec) || staysOnOneNode(spec)) return [];
  return [...new Set(names)];
}

function expectsOwnCopies(spec: ServiceSpec): boolean {
  const { Labels = {}, TaskTemplate, EndpointSpec } = spec;
  if (rebuildsVolumes(spec) || hasPrimaryProbe(TaskTemplate?.ContainerSpec)) return true;
  const isCache = (Labels['ruche.volume.affinity'] ?? 'require') !== 'require';
  if (isCache || Labels['ruche.volume.nodes']?.includes(',')) return true;
  // One replica per node suggests the members of a database, unless requests from outside go to any of them.
  const isBalanced =
    httpRoutes(Labels).length > 0 || EndpointSpec?.Ports?.some(({ PublishMode }) => PublishMode !== 'host');
  return TaskTemplate?.Placement?.MaxReplicas === 1 && !isBalanced;
}

function staysOnOneNode(spec: ServiceSpec): boolean {
  const constraints = spec.TaskTemplate?.Placement?.Constraints ?? [];
  if (constraints.some((constraint) => /^\s*node\.(id|hostname)\s*==/i.test(constraint))) return true;
  return affinityRules(spec)
    .filter(requiresSameNode)
    .some((rule) => affinityTargetNames(spec, rule).includes(spec.Name ?? ''));
}

import { httpRoutes } from '../ingress/routes.ts';
import { hasFixedHostPort } from '../spec/ports.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { hasPrimaryProbe } from '../task/probes.ts';
import { dataMounts, dataNameOf, rebuildsVolumes } from '../volume/local-volumes.ts';
import { type AffinityRule, affinityRules, affinityTargetNames, requiresSameNode, runsOnAnyNode } from './affinity.ts';
import { usesHostNetwork } from './policies.ts';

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

/** Reports whether a spec has a rule that spreads its replicas over the nodes, or a port that only one on each can have. */
export function spreadsReplicas(spec: ServiceSpec): boolean {
  const { Preferences = [], MaxReplicas } = spec.TaskTemplate?.Placement ?? {};
  if (Preferences.length > 0 || MaxReplicas || runsOnAnyNode(spec)) return true;
  const keepsApart = affinityRules(spec).some((rule) => rule.kind === 'apart' && namesItself(spec, rule));
  return keepsApart || hasFixedHostPort(spec) || usesHostNetwork(spec);
}

function namesItself(spec: ServiceSpec, rule: AffinityRule): boolean {
  return affinityTargetNames(spec, rule).includes(spec.Name ?? '');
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

/** Reports whether a constraint or a rule keeps all replicas of a service on one node. */
export function staysOnOneNode(spec: ServiceSpec): boolean {
  const constraints = spec.TaskTemplate?.Placement?.Constraints ?? [];
  if (constraints.some((constraint) => /^\s*node\.(id|hostname)\s*==/i.test(constraint))) return true;
  return affinityRules(spec).some((rule) => requiresSameNode(rule) && namesItself(spec, rule));
}

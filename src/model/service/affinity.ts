import { STACK_LABEL } from '../access/grant.ts';
import type { AffinityTarget } from '../labels/affinity-label.ts';
import { checkLabels } from '../labels/check.ts';
import { type Labels, labelValue } from '../labels/lookup.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';

/** A rule that keeps the tasks of a service together with, or apart from, those of another service in its stack. */
export interface AffinityRule extends AffinityTarget {
  readonly kind: 'with' | 'apart';
}

const none: readonly AffinityRule[] = [];

/** Specs are immutable, so each set of labels is parsed only once. */
const parsedRules = new WeakMap<Labels, readonly AffinityRule[]>();

/** Reports whether a service has opted out of the groups that a deployment forms. */
export function runsOnAnyNode(spec: ServiceSpec): boolean {
  return spec.Labels?.['ruche.placement.node'] === 'any';
}

/** Returns the hostname of the node on which a service keeps its group, unless that group's data is elsewhere. */
export function pinnedHostname(spec: ServiceSpec): string | undefined {
  const node = spec.Labels?.['ruche.placement.node'];
  return node === 'any' || node === 'auto' ? undefined : node;
}

/** Reports whether all tasks of a service and of its group stay on one node, which it names or leaves to the scheduler. */
export function hasGroupNode(spec: ServiceSpec): boolean {
  return spec.Labels?.['ruche.placement.node'] !== undefined && !runsOnAnyNode(spec);
}

/** Returns the affinity rules of a service. With `hasGroupNode`, it also requires itself, which makes it a group. */
export function affinityRules(spec: ServiceSpec): readonly AffinityRule[] {
  if (!hasGroupNode(spec)) return declaredRules(spec);
  return [...declaredRules(spec), { kind: 'with', service: spec.Name ?? '', topology: undefined, isRequired: true }];
}

function declaredRules(spec: ServiceSpec): readonly AffinityRule[] {
  const { Labels } = spec;
  if (Labels === undefined) return none;
  if (Labels['ruche.placement.with'] === undefined && Labels['ruche.placement.apart'] === undefined) return none;
  const cached = parsedRules.get(Labels);
  if (cached !== undefined) return cached;
  const rules = (['with', 'apart'] as const).flatMap((kind) =>
    (labelValue(spec, `ruche.placement.${kind}`) ?? []).map((target) => ({ ...target, kind })),
  );
  parsedRules.set(Labels, rules);
  return rules;
}

/** Reports whether a rule requires the node of the service that it names, as opposed to preferring it or requiring its zone. */
export function requiresSameNode({ kind, isRequired, topology }: AffinityRule): boolean {
  return kind === 'with' && isRequired && topology === undefined;
}

/** Returns the stack within which a service's rules apply. The services without a stack share the empty name. */
export function affinityScope(spec: ServiceSpec): string {
  return spec.Labels?.[STACK_LABEL] ?? '';
}

/** Returns the full names that a rule of a service can refer to, in order of precedence. */
export function affinityTargetNames(spec: ServiceSpec, rule: AffinityRule): readonly string[] {
  const stack = affinityScope(spec);
  return stack === '' ? [rule.service] : [`${stack}_${rule.service}`, rule.service];
}

/**
 * Returns a spec whose tasks run only beside those of some services, given by their full names.
 *
 * @throws {RucheError} If its label would then name too many services.
 */
export function withCompanions(spec: ServiceSpec, names: readonly string[]): ServiceSpec {
  const present = declaredRules(spec)
    .filter(requiresSameNode)
    .flatMap((rule) => affinityTargetNames(spec, rule));
  const added = names.filter((name) => !present.includes(name));
  if (added.length === 0) return spec;
  const written = spec.Labels?.['ruche.placement.with'];
  const label = { 'ruche.placement.with': (written === undefined ? added : [written, ...added]).join(',') };
  checkLabels(label, 'service');
  return { ...spec, Labels: { ...spec.Labels, ...label } };
}

/** Formats a rule as its label, such as `ruche.placement.with=db@zone`. */
export function describeAffinityRule({ kind, service, topology, isRequired }: AffinityRule): string {
  return `ruche.placement.${kind}=${service}${topology === undefined ? '' : `@${topology}`}${isRequired ? '' : ':prefer'}`;
}

import {
  type AffinityRule,
  affinityRules,
  affinityScope,
  affinityTargetNames,
  describeAffinityRule,
  nameKey,
  type Service,
  type ServiceId,
  type ServiceSpec,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';

/** A rule whose name has been resolved to a service. */
export interface Link {
  readonly rule: AffinityRule;
  /** The service that declares the rule. */
  readonly owner: Service;
  readonly target: Service;
}

/** Services that require each other, directly or through others. All their tasks run on one node, or in one zone. */
export interface AffinityGroup {
  /** The node label that all tasks have in common, or `undefined` if they share a node. */
  readonly topology: string | undefined;
  readonly members: readonly Service[];
}

/** Everything that ties the placement of one service to other services. It depends only on their specs. */
export interface Relations {
  readonly service: Service;
  /** The groups that the service belongs to, at most one for each topology. */
  readonly groups: readonly AffinityGroup[];
  /** The service's own rules, except those that a group stands for. */
  readonly outgoing: readonly Link[];
  /** The rules of other services that name this one, except those that a group stands for. */
  readonly incoming: readonly Link[];
}

/** Returns whether any service has an affinity rule, in constant time. */
export function hasAffinityRules(view: View): boolean {
  for (const _service of view.find('service', 'has', 'affinity')) return true;
  return false;
}

/** Returns the relations of a service, or `undefined` if no rule links it to a service that exists. */
export function relationsOf(view: View, service: Service): Relations | undefined {
  const graph = new RuleGraph(view);
  const outgoing = graph.linksFrom(service);
  const incoming = graph.linksTo(service).filter(({ owner }) => owner.ID !== service.ID);
  if (outgoing.length === 0 && incoming.length === 0) return undefined;
  const topologies = new Set(outgoing.filter(requiresCompany).map(({ rule }) => rule.topology));
  const groups = [...topologies].flatMap((topology) => graph.groupOf(service, topology) ?? []);
  const isOutsideGroups = (link: Link) => !groups.some((group) => standsFor(group, link));
  return { service, groups, outgoing: outgoing.filter(isOutsideGroups), incoming: incoming.filter(isOutsideGroups) };
}

/** Returns the services whose tasks affect the placement of a service, including the service itself. */
export function relatedServices({ service, groups, outgoing, incoming }: Relations): readonly ServiceId[] {
  const related = [
    service,
    ...groups.flatMap(({ members }) => members),
    ...outgoing.map(({ target }) => target),
    ...incoming.map(({ owner }) => owner),
  ];
  return [...new Set(related.map(({ ID }) => ID))];
}

/**
 * Warns about the rules that name no service. They are not errors, because the services of a stack are created in any
 * order. The text does not reveal whether another stack has a service with that name.
 */
export function affinityWarnings(view: View, spec: ServiceSpec): readonly string[] {
  const stack = affinityScope(spec);
  const scope = stack === '' ? 'outside of any stack' : `in the stack ${stack}`;
  const namesItself = (rule: AffinityRule) =>
    affinityTargetNames(spec, rule).some((name) => nameKey(name) === nameKey(spec.Name ?? ''));
  return affinityRules(spec)
    .filter((rule) => !namesItself(rule) && findTarget(view, spec, rule) === undefined)
    .map((rule) => `${describeAffinityRule(rule)} has no effect until there is a service ${rule.service} ${scope}`);
}

/** A rule reaches only its own stack, so that an operator can neither locate nor displace the tasks of another. */
function findTarget(view: View, spec: ServiceSpec, rule: AffinityRule): Service | undefined {
  return affinityTargetNames(spec, rule)
    .flatMap((name) => view.byName('service', name))
    .find((candidate) => affinityScope(candidate.Spec) === affinityScope(spec));
}

function requiresCompany({ rule }: Link): boolean {
  return rule.kind === 'with' && rule.isRequired;
}

function standsFor({ topology, members }: AffinityGroup, link: Link): boolean {
  const isMember = (service: Service) => members.some(({ ID }) => ID === service.ID);
  return requiresCompany(link) && link.rule.topology === topology && isMember(link.owner) && isMember(link.target);
}

/** Resolves the rules of one stack on demand, and remembers the results. It is valid until a service changes. */
class RuleGraph {
  readonly #view: View;
  readonly #links = new Map<ServiceId, readonly Link[]>();
  readonly #targets = new Map<string, Service | undefined>();

  constructor(view: View) {
    this.#view = view;
  }

  linksFrom(owner: Service): readonly Link[] {
    const known = this.#links.get(owner.ID);
    if (known !== undefined) return known;
    const links = affinityRules(owner.Spec).flatMap((rule) => {
      if (!this.#targets.has(rule.service)) this.#targets.set(rule.service, findTarget(this.#view, owner.Spec, rule));
      const target = this.#targets.get(rule.service);
      return target === undefined ? [] : [{ rule, owner, target }];
    });
    this.#links.set(owner.ID, links);
    return links;
  }

  linksTo(target: Service): readonly Link[] {
    return [...this.#view.find('service', 'affinityTarget', nameKey(target.Spec.Name ?? ''))]
      .filter((owner) => affinityScope(owner.Spec) === affinityScope(target.Spec))
      .flatMap((owner) => this.linksFrom(owner))
      .filter((link) => link.target.ID === target.ID);
  }

  /** Returns the strongly connected component of a service, if its requirements lead back to it. */
  groupOf(service: Service, topology: string | undefined): AffinityGroup | undefined {
    const reachable = new Map([[service.ID, service]]);
    const requiredBy = new Map<ServiceId, Service[]>();
    // Iterating over a Map also visits the entries that are added meanwhile.
    for (const owner of reachable.values())
      for (const link of this.linksFrom(owner)) {
        if (!requiresCompany(link) || link.rule.topology !== topology) continue;
        reachable.set(link.target.ID, link.target);
        const owners = requiredBy.get(link.target.ID) ?? [];
        owners.push(owner);
        requiredBy.set(link.target.ID, owners);
      }
    if (!requiredBy.has(service.ID)) return undefined;
    const members = new Map([[service.ID, service]]);
    for (const id of members.keys()) for (const owner of requiredBy.get(id) ?? []) members.set(owner.ID, owner);
    const sorted = [...members.values()].sort((a, b) => ((a.Spec.Name ?? '') < (b.Spec.Name ?? '') ? -1 : 1));
    return { topology, members: sorted };
  }
}

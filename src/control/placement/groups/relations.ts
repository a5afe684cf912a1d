import { compareText } from '../../../base/index.ts';
import {
  type AffinityRule,
  affinityRules,
  affinityScope,
  affinityTargetNames,
  describeAffinityRule,
  hasGroupNode,
  nameKey,
  requiresSameNode,
  type Service,
  type ServiceId,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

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

/**
 * Returns the relations of a service, or `undefined` if no rule links it to a service that exists. It reads the rules of
 * all services that this one requires, so use a `RuleGraph` to ask for many services.
 */
export function relationsOf(view: View, service: Service): Relations | undefined {
  return new RuleGraph(view).relationsOf(service);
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

/**
 * A deployment labels the members of a group one after another. Until a member has its labels, the rules that name it are only
 * preferences. Otherwise, the first one would have to be on all the nodes that the others have yet to leave.
 */
function effectiveLink(link: Link): Link {
  const { rule, owner, target } = link;
  if (!hasGroupNode(owner.Spec) || !requiresSameNode(rule)) return link;
  const isMutual = companionNames(target.Spec).has(nameKey(owner.Spec.Name ?? ''));
  return isMutual ? link : { ...link, rule: { ...rule, isRequired: false } };
}

/** Specs are immutable, and each member of a group asks about every other one. */
const knownCompanionNames = new WeakMap<ServiceSpec, ReadonlySet<string>>();

function companionNames(spec: ServiceSpec): ReadonlySet<string> {
  const known = knownCompanionNames.get(spec);
  if (known !== undefined) return known;
  const rules = affinityRules(spec).filter(({ kind }) => kind === 'with');
  const names = new Set(rules.flatMap((rule) => affinityTargetNames(spec, rule)).map(nameKey));
  knownCompanionNames.set(spec, names);
  return names;
}

/** Resolves the rules of services on demand, and remembers the results. It is valid until a service changes. */
export class RuleGraph {
  readonly #view: View;
  readonly #relations = new Map<ServiceId, Relations | undefined>();
  readonly #links = new Map<ServiceId, readonly Link[]>();
  /** The services that rules name, by stack and name. */
  readonly #targets = new Map<string, Map<string, Service | undefined>>();
  /** The groups found so far, by topology and member. All members share one object. */
  readonly #groups = new Map<string | undefined, Map<ServiceId, AffinityGroup>>();
  #scanned = 0;

  constructor(view: View) {
    this.#view = view;
  }

  /** Returns the relations of a service, or `undefined` if no rule links it to a service that exists. */
  relationsOf(service: Service): Relations | undefined {
    if (!this.#relations.has(service.ID)) this.#relations.set(service.ID, this.#findRelations(service));
    return this.#relations.get(service.ID);
  }

  /** Returns the number of services whose rules were read since the last call, for the work budget of a loop. */
  takeScanned(): number {
    const scanned = this.#scanned;
    this.#scanned = 0;
    return scanned;
  }

  #findRelations(service: Service): Relations | undefined {
    const outgoing = this.#linksFrom(service);
    const incoming = this.#linksTo(service).filter(({ owner }) => owner.ID !== service.ID);
    if (outgoing.length === 0 && incoming.length === 0) return undefined;
    const topologies = new Set(outgoing.filter(requiresCompany).map(({ rule }) => rule.topology));
    const groups = [...topologies].flatMap((topology) => this.#groupOf(service, topology) ?? []);
    const isOutsideGroups = (link: Link) => !this.#isWithinGroup(link);
    return { service, groups, outgoing: outgoing.filter(isOutsideGroups), incoming: incoming.filter(isOutsideGroups) };
  }

  /** Returns whether a group that has been found stands for a link. */
  #isWithinGroup(link: Link): boolean {
    const groups = this.#groups.get(link.rule.topology);
    const group = groups?.get(link.owner.ID);
    return requiresCompany(link) && group !== undefined && group === groups?.get(link.target.ID);
  }

  #linksFrom(owner: Service): readonly Link[] {
    const known = this.#links.get(owner.ID);
    if (known !== undefined) return known;
    const scope = affinityScope(owner.Spec);
    const targets = this.#targets.get(scope) ?? new Map<string, Service | undefined>();
    this.#targets.set(scope, targets);
    const links: Link[] = [];
    for (const rule of affinityRules(owner.Spec)) {
      if (!targets.has(rule.service)) targets.set(rule.service, findTarget(this.#view, owner.Spec, rule));
      const target = targets.get(rule.service);
      if (target !== undefined) links.push(effectiveLink({ rule, owner, target }));
    }
    this.#links.set(owner.ID, links);
    return links;
  }

  #linksTo(target: Service): readonly Link[] {
    const owners = [...this.#view.find('service', 'affinityTarget', nameKey(target.Spec.Name ?? ''))];
    this.#scanned += owners.length;
    return owners
      .filter((owner) => affinityScope(owner.Spec) === affinityScope(target.Spec))
      .flatMap((owner) => this.#linksFrom(owner).filter((link) => link.target.ID === target.ID));
  }

  #groupOf(service: Service, topology: string | undefined): AffinityGroup | undefined {
    const groups = this.#groups.get(topology) ?? new Map<ServiceId, AffinityGroup>();
    this.#groups.set(topology, groups);
    const known = groups.get(service.ID);
    if (known !== undefined) return known;
    const group = this.#findGroup(service, topology);
    if (group !== undefined) for (const { ID } of group.members) groups.set(ID, group);
    return group;
  }

  /** Returns the strongly connected component of a service, if its requirements lead back to it. */
  #findGroup(service: Service, topology: string | undefined): AffinityGroup | undefined {
    const reachable = new Map([[service.ID, service]]);
    const requiredBy = new Map<ServiceId, Service[]>();
    // Iterating over a Map also visits the entries that are added meanwhile.
    for (const owner of reachable.values())
      for (const link of this.#linksFrom(owner)) {
        if (!requiresCompany(link) || link.rule.topology !== topology) continue;
        reachable.set(link.target.ID, link.target);
        const owners = requiredBy.get(link.target.ID) ?? [];
        owners.push(owner);
        requiredBy.set(link.target.ID, owners);
      }
    this.#scanned += reachable.size;
    if (!requiredBy.has(service.ID)) return undefined;
    const members = new Map([[service.ID, service]]);
    for (const id of members.keys()) for (const owner of requiredBy.get(id) ?? []) members.set(owner.ID, owner);
    const sorted = [...members.values()].sort((a, b) => compareText(a.Spec.Name ?? '', b.Spec.Name ?? ''));
    return { topology, members: sorted };
  }
}

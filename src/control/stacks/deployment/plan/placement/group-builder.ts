/** Collects the groups of services that a deployment places on one node, because they work only on one machine. */
import {
  affinityRules,
  COMMAND,
  desiredReplicas,
  hasRequiredData,
  isAutoscaled,
  MAX_AFFINITY_TARGETS,
  type NodeId,
  pinnedHostname,
  requiresSameNode,
  runsOnAnyNode,
  type Service,
  type ServiceSpec,
  usesHostNetwork,
  type VolumeRecord,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { locateInStore } from '../../../../placement/affinity/index.ts';
import { SpecRules } from '../../../../placement/groups/index.ts';
import { findVolumeLocations, hostnameOfData, locateReplica } from '../../../../volumes/records/index.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { checkedSlots } from '../../revisions/stack-volumes.ts';
import { isGlobal, usesSwarmApi } from './single-host-needs.ts';

/**
 * Services that run on one node. All members of a group refer to the same array, so groups can be compared by identity.
 */
export type NodeGroup = readonly ServiceSpec[];

/** Returns a text that is equal for equal constraints. */
export function constraintsOf({ TaskTemplate }: ServiceSpec): string {
  const constraints = TaskTemplate?.Placement?.Constraints ?? [];
  return constraints
    .map((text) => text.replace(/\s*([=!]=)\s*/, '$1').trim())
    .sort()
    .join('\n');
}

/**
 * Decides which services a deployment can tie to one node, and collects the resulting groups.
 *
 * The builder starts with the groups in which every member names itself, as those for shared volumes do. It may rewrite the labels of
 * such a group. Any other rule is the user's own placement, so its service joins no further group.
 */
export class GroupBuilder {
  readonly rules: SpecRules;
  readonly #view: View;
  readonly #specs: readonly ServiceSpec[];
  readonly #requested: ReadonlySet<ServiceSpec>;
  readonly #live: ReadonlyMap<string, Service>;
  readonly #groups = new Map<ServiceSpec, NodeGroup>();
  /** The services on either side of a rule that keeps them apart. */
  readonly #keptApart = new Set<ServiceSpec>();
  readonly #obstacles: ReadonlyMap<ServiceSpec, string | undefined>;
  readonly #dataHosts: ReadonlyMap<ServiceSpec, readonly string[]>;
  readonly #locate: ReturnType<typeof locateInStore>;

  /** @param requested The services that the user has asked to keep together. They may have constraints, if a whole group has the same. */
  constructor(view: View, stack: string, specs: readonly ServiceSpec[], requested: readonly ServiceSpec[] = []) {
    this.#requested = new Set(requested);
    this.#view = view;
    this.#specs = specs;
    this.rules = new SpecRules(specs);
    this.#live = servicesOfStack(view, stack);
    this.#locate = locateInStore(view);
    for (const spec of specs) this.#groups.set(spec, [spec]);
    for (const spec of specs) {
      for (const other of this.rules.targetsOf(spec, 'apart')) this.#keptApart.add(spec).add(other);
      if (this.#declaresGroup(spec)) for (const other of this.rules.targetsOf(spec, 'with')) this.#merge(spec, other);
    }
    this.#obstacles = new Map(specs.map((spec) => [spec, this.#findObstacle(spec)]));
    this.#dataHosts = new Map(specs.map((spec) => [spec, this.#findDataHosts(spec)]));
  }

  of(spec: ServiceSpec): NodeGroup {
    return this.#groups.get(spec) ?? [spec];
  }

  liveSpec(spec: ServiceSpec): ServiceSpec | undefined {
    return this.#live.get(nameOfSpec(spec))?.Spec;
  }

  /** Returns the nodes on which a service has tasks now. */
  nodesOf(spec: ServiceSpec): NodeId[] {
    const live = this.#live.get(nameOfSpec(spec));
    return live === undefined ? [] : this.#locate(live.ID).map(({ node }) => node.ID);
  }

  /** Returns the hostnames of the nodes that have data of a group. */
  dataHostsOf(group: NodeGroup): string[] {
    return [...new Set(group.flatMap((spec) => this.#dataHosts.get(spec) ?? []))];
  }

  /** Returns the volume records that the replicas of a service will use. */
  recordsOf(Spec: ServiceSpec): VolumeRecord[] {
    const ID = this.#live.get(nameOfSpec(Spec))?.ID;
    return checkedSlots(Spec)
      .map((slot) => locateReplica(this.#view, { ID, Spec }, slot))
      .flatMap((data) => (data.kind === 'anywhere' ? [] : data.records));
  }

  /** Returns a clause that says why a deployment must not choose the node of a service, if there is a reason. */
  obstacleOf(spec: ServiceSpec): string | undefined {
    return this.#obstacleOfGroup(this.of(spec));
  }

  /** Puts two services into one group, or returns a clause that says why they stay apart. */
  join(a: ServiceSpec, b: ServiceSpec): string | undefined {
    if (this.of(a) === this.of(b)) return undefined;
    const obstacle = this.#obstacleOfGroup([...this.of(a), ...this.of(b)]);
    if (obstacle === undefined) this.#merge(a, b);
    return obstacle;
  }

  #obstacleOfGroup(group: NodeGroup): string | undefined {
    if (group.length > MAX_AFFINITY_TARGETS) return `a group can have at most ${MAX_AFFINITY_TARGETS} services`;
    const blocked = group.find((spec) => this.#obstacles.get(spec) !== undefined);
    if (blocked !== undefined) return `${blocked.Name} ${this.#obstacles.get(blocked)}`;
    const constrained = group.find((spec) => constraintsOf(spec) !== '');
    if (constrained !== undefined && group.some((spec) => constraintsOf(spec) !== constraintsOf(constrained)))
      return `${constrained.Name} has its own placement`;
    const dataHosts = this.dataHostsOf(group);
    if (dataHosts.length > 1)
      return `the data is on ${dataHosts.sort().join(' and ')}, until "${COMMAND.volumeMove}" brings it together`;
    const pinned = group.filter((spec) => pinnedHostname(spec) !== undefined);
    // Data outweighs the label, which may still name a node that the data has left.
    const effectiveHosts = new Set(pinned.map((spec) => this.dataHostsOf(this.of(spec))[0] ?? pinnedHostname(spec)));
    const disagree = new Set(pinned.map(pinnedHostname)).size > 1 && effectiveHosts.size > 1;
    return disagree ? 'the labels ruche.placement.node name different nodes' : undefined;
  }

  #merge(a: ServiceSpec, b: ServiceSpec): void {
    if (this.of(a) === this.of(b)) return;
    const merged = [...this.of(a), ...this.of(b)];
    for (const spec of merged) this.#groups.set(spec, merged);
  }

  /**
   * Reports whether a service's placement rules only declare a group: each names the service itself along with the
   * others.
   */
  #declaresGroup(spec: ServiceSpec): boolean {
    return affinityRules(spec).every(requiresSameNode) && this.rules.targetsOf(spec, 'with').includes(spec);
  }

  #findObstacle(spec: ServiceSpec): string | undefined {
    if (isGlobal(spec)) return 'is global';
    if (usesSwarmApi(spec, this.#specs)) return 'uses the Swarm API';
    const { Constraints = [], Preferences = [], MaxReplicas } = spec.TaskTemplate?.Placement ?? {};
    const hasOwnRules = this.#keptApart.has(spec) || (affinityRules(spec).length > 0 && !this.#declaresGroup(spec));
    const hasConstraints = Constraints.length > 0 && !this.#requested.has(spec);
    if (hasConstraints || Preferences.length > 0 || MaxReplicas || hasOwnRules || runsOnAnyNode(spec))
      return 'has its own placement';
    const maySpread = (desiredReplicas(spec) > 1 || isAutoscaled(spec)) && !this.#declaresGroup(spec);
    if (!maySpread) return undefined;
    const hasHostPort = spec.EndpointSpec?.Ports?.some((port) => port.PublishMode === 'host' && port.PublishedPort);
    if (hasHostPort || usesHostNetwork(spec)) return 'has replicas that need the same port';
    return hasRequiredData(spec) ? 'has replicas with their own data' : undefined;
  }

  #findDataHosts(Spec: ServiceSpec): string[] {
    const view = this.#view;
    const ID = this.#live.get(nameOfSpec(Spec))?.ID;
    const used = ID === undefined ? [] : findVolumeLocations(view, ID);
    const hostnames = [...used, ...this.recordsOf(Spec)].map((location) => hostnameOfData(view, location));
    const declared = Spec.Labels?.['ruche.volume.nodes']?.split(',').map((name) => name.trim()) ?? [];
    return hostnames.length > 0 ? hostnames : declared;
  }
}

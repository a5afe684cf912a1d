import { compareText, formatList } from '../../../base/index.ts';
import {
  describeAffinityRule,
  type Node,
  pinnedHostname,
  type Service,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isAssigned, isLive } from '../../replicas/tasks/index.ts';
import type { AffinityGroup, Link, Relations } from '../groups/index.ts';
import { dataLocations, domainOf, domainOfData, keepsTasks, type Locate } from './locate.ts';

/** A requirement that a node does not meet. */
export interface Unmet {
  /** Names the rule. It is the same for all nodes. */
  readonly rule: string;
  /** The reason why this node does not meet it. */
  readonly reason: string;
  /** What the user can do, if waiting may not help. */
  readonly advice?: string;
}

/**
 * Returns why a node cannot have a task of the service. `isResident` is true if the task is already on the node, so that
 * it does not repel itself.
 */
type Requirement = (node: Node, isResident: boolean) => Unmet | undefined;

/** Evaluates the affinity of one service for many nodes. It is valid until a related task or a node changes. */
export class AffinityCheck {
  /** The groups that are not tied to a domain yet. The next task chooses one for all members. */
  readonly unplacedGroups: AffinityGroup[] = [];
  readonly #view: View;
  readonly #locate: Locate;
  readonly #service: Service;
  readonly #requirements: Requirement[] = [];
  readonly #preferences: ((node: Node) => number)[] = [];

  constructor(view: View, { service, groups, outgoing, incoming }: Relations, locate: Locate) {
    this.#view = view;
    this.#locate = locate;
    this.#service = service;
    for (const group of groups) this.#addGroup(group);
    for (const link of outgoing) {
      if (link.rule.isRequired) this.#requireLabel(describeAffinityRule(link.rule), link.rule.topology);
      if (link.rule.kind === 'with') this.#follow(link);
      else this.#avoid(link, link.target);
    }
    for (const link of incoming) {
      if (link.rule.kind === 'with') this.#preferStranded(link);
      else this.#avoid(link, link.owner);
    }
  }

  /** Returns the first requirement that keeps one more task of the service off a node. */
  blocking(node: Node): Unmet | undefined {
    return this.#firstUnmet(node, false);
  }

  /** Returns the first requirement that a task violates which is already on the node. */
  violated(node: Node): Unmet | undefined {
    return this.#firstUnmet(node, true);
  }

  /** Returns how well a node meets the preferences. Higher is better. */
  score(node: Node): number {
    return this.#preferences.reduce((sum, preference) => sum + preference(node), 0);
  }

  #firstUnmet(node: Node, isResident: boolean): Unmet | undefined {
    for (const requirement of this.#requirements) {
      const unmet = requirement(node, isResident);
      if (unmet !== undefined) return unmet;
    }
    return undefined;
  }

  #requireLabel(rule: string, topology: string | undefined): void {
    if (topology === undefined) return;
    const unmet = { rule, reason: `the node has no label ${topology}` };
    this.#requirements.push((node) => (domainOf(node, topology) === undefined ? unmet : undefined));
  }

  #follow({ rule, target }: Link): void {
    const tasks = this.#tasksByDomain(target, rule.topology);
    // A service without tasks, such as a job that has filled a volume, is where its data is.
    const domains = tasks.size > 0 ? new Set(tasks.keys()) : this.#domainsOfRequiredData(target, rule.topology);
    const isBeside = (node: Node) => domains.has(domainOf(node, rule.topology));
    if (!rule.isRequired) {
      this.#preferences.push((node) => (isBeside(node) ? 1 : 0));
      return;
    }
    const place = domains.size === 0 ? 'on any node' : describeDomain(rule.topology);
    const unmet = { rule: describeAffinityRule(rule), reason: `${target.Spec.Name} has no task ${place}` };
    // A running task has nowhere to go while the other service is nowhere, so it violates nothing.
    this.#requirements.push((node, isResident) =>
      isBeside(node) || (isResident && domains.size === 0) ? undefined : unmet,
    );
  }

  /** Keeping apart is symmetric: a rule binds both its owner and its target. */
  #avoid({ rule, owner }: Link, other: Service): void {
    const isSelf = other.ID === this.#service.ID;
    // A preference must let a start-first replacement take the place of its predecessor.
    const tasks = this.#tasksByDomain(other, rule.topology, rule.isRequired ? 'all' : 'staying');
    const tasksBeside = (node: Node) => tasks.get(domainOf(node, rule.topology)) ?? 0;
    if (!rule.isRequired) {
      this.#preferences.push((node) => -tasksBeside(node));
      return;
    }
    const origin = owner.ID === this.#service.ID ? '' : ` of ${owner.Spec.Name}`;
    const unmet = {
      rule: describeAffinityRule(rule) + origin,
      reason: `${other.Spec.Name} has ${isSelf ? 'another' : 'a'} task ${describeDomain(rule.topology)}`,
    };
    this.#requirements.push((node, isResident) => {
      const allowed = isSelf && isResident ? 1 : 0;
      return tasksBeside(node) > allowed ? unmet : undefined;
    });
  }

  /** A replacement returns to the tasks that depend on it, so that they do not have to move. */
  #preferStranded({ rule, owner }: Link): void {
    const dependents = this.#tasksByDomain(owner, rule.topology);
    const own = this.#tasksByDomain(this.#service, rule.topology, 'staying');
    this.#preferences.push((node) => {
      const domain = domainOf(node, rule.topology);
      return dependents.has(domain) && !own.has(domain) ? 1 : 0;
    });
  }

  #addGroup(group: AffinityGroup): void {
    const { topology } = group;
    const pinned = pinnedHostOf(group);
    // A group with data stays with it, whatever the label says.
    const followsLabel =
      pinned !== undefined && group.members.every((member) => dataLocations(this.#view, member).length === 0);
    const rule = followsLabel ? `ruche.placement.node=${pinned}` : describeGroup(group);
    this.#requireLabel(rule, topology);
    const home = this.#homeOf(group);
    if (home === undefined) {
      this.unplacedGroups.push(group);
      return;
    }
    const homeNode = this.#view.get('node', home);
    const hostname = homeNode?.Description?.Hostname ?? 'a node that is not in the cluster';
    const isStranded = followsLabel && (homeNode === undefined || !keepsTasks(homeNode));
    const unmet = {
      rule,
      reason: `the group is ${topology === undefined ? `on ${hostname}` : `in ${topology}=${home}`}`,
      ...(isStranded && { advice: STRANDED_ADVICE }),
    };
    this.#requirements.push((node) => (domainOf(node, topology) === home ? undefined : unmet));
  }

  /**
   * Returns the domain of a group: the one with its data, the node that it names, or else the one with most of its tasks.
   * Each task that moves there strengthens that choice, so a group that is split converges.
   */
  #homeOf(group: AffinityGroup): string | undefined {
    const { topology, members } = group;
    const weights = new Map<string | undefined, number>();
    const add = (domain: string | undefined, weight: number) =>
      weights.set(domain, (weights.get(domain) ?? 0) + weight);
    const pinned = pinnedHostOf(group);
    if (pinned !== undefined) add(this.#nodeNamed(pinned), PINNED_WEIGHT);
    // Two members that each wait for the other's volumes would never leave a lost node.
    const waitsForOthers = dataLocations(this.#view, this.#service).length === 0;
    for (const member of members) {
      const tasks = this.#tasksByDomain(member, topology);
      for (const [domain, count] of tasks) add(domain, count);
      for (const location of dataLocations(this.#view, member)) {
        const domain = domainOfData(this.#view, location, topology);
        const mayReturn = () => waitsForOthers && tasks.size === 0 && this.#isAwaitingNode(member, location.Slot);
        if (volumeAffinityOf(member.Spec) === 'require') add(domain, REQUIRED_DATA_WEIGHT);
        else if (tasks.has(domain) || mayReturn()) add(domain, PREFERRED_DATA_WEIGHT);
      }
    }
    const ranked = [...weights].flatMap(([domain, weight]) => (domain === undefined ? [] : [{ domain, weight }]));
    return ranked.sort((a, b) => b.weight - a.weight || compareText(a.domain, b.domain))[0]?.domain;
  }

  /** Returns the ID of a node, or a domain without nodes. A reinstalled machine has the hostname of its former node, which is down. */
  #nodeNamed(hostname: string): string {
    const nodes = this.#view.byName('node', hostname);
    return (nodes.find(keepsTasks) ?? nodes[0])?.ID ?? '';
  }

  #isAwaitingNode(service: Service, slot: number): boolean {
    return [...this.#view.tasksOfSlot(service.ID, slot)].some((task) => isLive(task) && !isAssigned(task));
  }

  #domainsOfRequiredData(service: Service, topology: string | undefined): ReadonlySet<string | undefined> {
    const locations = volumeAffinityOf(service.Spec) === 'require' ? dataLocations(this.#view, service) : [];
    return new Set(locations.flatMap((location) => domainOfData(this.#view, location, topology) ?? []));
  }

  /** Counts the tasks of a service in each domain that has any. The key `undefined` is only for lookups. */
  #tasksByDomain(
    service: Service,
    topology: string | undefined,
    counted: 'all' | 'staying' = 'all',
  ): ReadonlyMap<string | undefined, number> {
    const counts = new Map<string | undefined, number>();
    for (const { node, tasks, replaced } of this.#locate(service.ID)) {
      const domain = domainOf(node, topology);
      const count = counted === 'all' ? tasks : tasks - replaced;
      if (domain !== undefined && count > 0 && keepsTasks(node)) counts.set(domain, (counts.get(domain) ?? 0) + count);
    }
    return counts;
  }
}

const STRANDED_ADVICE = 'to move the tasks, set that service label to another hostname, and deploy again';

/** A named node outweighs any number of tasks, data outweighs both, and data that must not be left outweighs data that may be. */
const PINNED_WEIGHT = 2 ** 20;
const PREFERRED_DATA_WEIGHT = 2 ** 22;
const REQUIRED_DATA_WEIGHT = 2 ** 40;

/** Members disagree while a deployment changes their node. The latest write counts, so that the group moves with the first one. */
function pinnedHostOf({ topology, members }: AffinityGroup): string | undefined {
  const pinning = topology === undefined ? members.filter(({ Spec }) => pinnedHostname(Spec) !== undefined) : [];
  const [latest] = pinning.sort((a, b) => b.Version.Index - a.Version.Index);
  return latest && pinnedHostname(latest.Spec);
}

function describeDomain(topology: string | undefined): string {
  return topology === undefined ? 'on this node' : `in this ${topology}`;
}

/** Names a group's rule, such as `ruche.placement.with of app, db`. */
export function describeGroup({ members }: AffinityGroup): string {
  return `ruche.placement.with of ${formatList(members.map(({ Spec }) => Spec.Name ?? ''))}`;
}

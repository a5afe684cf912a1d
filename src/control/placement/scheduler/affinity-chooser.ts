import { compareText, type Instant } from '../../../base/index.ts';
import { type ConditionType, isJob, type Service, type ServiceId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isLive } from '../../replicas/tasks/index.ts';
import { AffinityCheck, domainOf, type Locate } from '../affinity/index.ts';
import type { AffinityGroup, Relations } from '../groups/index.ts';
import { type Candidate, FAILURE_THRESHOLD, type Reservation } from './candidate.ts';
import type { Chooser } from './chooser.ts';
import { hasCapacity, isEligible } from './filters.ts';
import type { NodeSet } from './node-set.ts';
import { spreadValue } from './partition.ts';
import { type Request, requestKey, withTolerated } from './request.ts';
import type { ServiceStates } from './service-states.ts';
import { nodesWithStackData } from './stack-data.ts';

interface Surroundings {
  readonly view: View;
  /** The view with the volume records that this pass has written. */
  boundView(): View;
  readonly nodeSet: NodeSet;
  readonly tolerated: readonly ConditionType[];
  readonly context: { readonly now: Instant };
  readonly relationsOf: (serviceId: ServiceId) => Relations | undefined;
}

/**
 * Chooses nodes for a service that affinity rules tie to others. Each choice scans the eligible nodes, because every
 * assignment can change which of them the rules allow. Services without rules never come here.
 */
export class AffinityChooser implements Chooser {
  /** The group for which the last choice found allowed nodes, but no capacity for all of its tasks. */
  oversizedGroup: AffinityGroup | undefined;
  scanned = 0;
  readonly #pass: Surroundings;
  readonly #request: Request;
  readonly #relations: Relations;

  constructor(pass: Surroundings, request: Request, relations: Relations) {
    this.#pass = pass;
    this.#request = request;
    this.#relations = relations;
  }

  best(): Candidate | undefined {
    this.oversizedGroup = undefined;
    const { tolerated } = this.#pass;
    return this.#choose([]) ?? (tolerated.length === 0 ? undefined : this.#choose(tolerated));
  }

  placed(): void {
    // The next choice reads the node set again, so there is nothing to record.
  }

  /** Returns the request with the current state of its rules, so that the filters can explain why it is blocked. */
  currentRequest(tolerated: readonly ConditionType[]): Request {
    return { ...withTolerated(this.#request, tolerated), affinity: this.#check(this.#relations) };
  }

  #choose(tolerated: readonly ConditionType[]): Candidate | undefined {
    const request = withTolerated(this.#request, tolerated);
    const check = this.#check(this.#relations);
    const eligible = this.#pass.nodeSet.eligible(request).queue().all();
    this.scanned += this.#pass.view.count('node');
    let allowed = eligible.filter((candidate) => hasCapacity(candidate, request) && !check.blocking(candidate.node));
    // The widest group comes first, because the narrower ones must lie within its domain.
    const groups = check.unplacedGroups.toSorted((a, b) => b.members.length - a.members.length);
    for (const group of groups) {
      if (allowed.length === 0) break;
      allowed = this.#inDomainThatFits(group, this.#rank(allowed, eligible, check), tolerated);
      if (allowed.length === 0) this.oversizedGroup = group;
    }
    return this.#rank(allowed, eligible, check)[0];
  }

  /** Orders nodes by recent failures, the preferences of the rules, the spread preferences, the stack's data, and SwarmKit's order. */
  #rank(allowed: readonly Candidate[], eligible: readonly Candidate[], check: AffinityCheck): readonly Candidate[] {
    const { service } = this.#request;
    const spec = requestKey(this.#request);
    const tasksInBranches = this.#branchCounter(eligible);
    const members = this.#relations.groups.flatMap((group) => group.members);
    const dataNodes = nodesWithStackData(this.#pass.boundView(), [this.#relations.service, ...members]);
    const ranked = allowed.map((candidate) => {
      const failures = candidate.recentFailures(spec, this.#pass.context.now);
      const criteria = [
        failures < FAILURE_THRESHOLD ? 0 : failures,
        -check.score(candidate.node),
        ...tasksInBranches(candidate),
        service.stayingOn(candidate),
        dataNodes.includes(candidate.node.ID) ? dataNodes.indexOf(candidate.node.ID) : dataNodes.length,
        candidate.activeTasks,
      ];
      return { candidate, criteria };
    });
    // Ties are broken by ID, because one choice decides for other services too, and a forecast must make the same one.
    ranked.sort(
      (a, b) => compareInOrder(a.criteria, b.criteria) || compareText(a.candidate.node.ID, b.candidate.node.ID),
    );
    return ranked.map(({ candidate }) => candidate);
  }

  /** Returns a function that gives the service's task count in a node's branch, for each spread preference. */
  #branchCounter(eligible: readonly Candidate[]): (candidate: Candidate) => readonly number[] {
    const { service, requirements } = this.#request;
    const branchesOf = ({ node }: Candidate) => {
      const values = requirements.spread.map((preference) => spreadValue(node, preference));
      return values.map((_value, level) => JSON.stringify(values.slice(0, level + 1)));
    };
    const counts = new Map<string, number>();
    for (const candidate of requirements.spread.length === 0 ? [] : eligible)
      for (const branch of branchesOf(candidate))
        counts.set(branch, (counts.get(branch) ?? 0) + service.stayingOn(candidate));
    return (candidate) => branchesOf(candidate).map((branch) => counts.get(branch) ?? 0);
  }

  /** Returns the allowed nodes of the best domain that has capacity for all tasks of a group. */
  #inDomainThatFits(
    group: AffinityGroup,
    ranked: readonly Candidate[],
    tolerated: readonly ConditionType[],
  ): Candidate[] {
    const demands = group.members.flatMap((member) => this.#demandOf(member, tolerated) ?? []).sort(largestFirst);
    const domainOfCandidate = ({ node }: Candidate) => domainOf(node, group.topology);
    const nodesByDomain = Map.groupBy(this.#pass.nodeSet.candidates(), domainOfCandidate);
    for (const [domain, allowed] of Map.groupBy(ranked, domainOfCandidate))
      if (fitsOn(demands, nodesByDomain.get(domain) ?? [])) return allowed;
    return [];
  }

  #demandOf(member: Service, tolerated: readonly ConditionType[]): Demand | undefined {
    const { view, nodeSet } = this.#pass;
    const live = [...view.tasksOfService(member.ID)].filter(isLive);
    this.scanned += live.length;
    const [first] = live;
    const request = first && nodeSet.services.requestForTask(view, first);
    const relations = this.#pass.relationsOf(member.ID);
    if (request === undefined || relations === undefined) return undefined;
    // A slot has two live tasks while one of them leaves a drained node.
    const tasks = isJob(member.Spec) ? live.length : new Set(live.map(({ Slot }) => Slot)).size;
    // The caller chooses the domain of the group, so only the member's other rules remain.
    const check = this.#check({ ...relations, groups: [] });
    return { request: withTolerated(request, tolerated), check, tasks };
  }

  #check(relations: Relations): AffinityCheck {
    const locate = locateInServiceStates(this.#pass.nodeSet.services);
    return new AffinityCheck(this.#pass.view, relations, (serviceId) => {
      const presences = locate(serviceId);
      this.scanned += 1 + presences.length;
      return presences;
    });
  }
}

/** The tasks that one member of a group needs capacity for. */
interface Demand {
  readonly request: Request;
  readonly check: AffinityCheck;
  readonly tasks: number;
}

function largestFirst({ request: a }: Demand, { request: b }: Demand): number {
  return b.requirements.memoryBytes - a.requirements.memoryBytes || b.requirements.nanoCpus - a.requirements.nanoCpus;
}

/** Fits the tasks onto the nodes, first fit. The trial reservations are released before it returns. */
function fitsOn(demands: readonly Demand[], nodes: readonly Candidate[]): boolean {
  const trial: (readonly [Candidate, Reservation])[] = [];
  try {
    return demands.every(({ request, check, tasks }) => {
      let remaining = tasks;
      for (const candidate of nodes) {
        if (!isEligible(candidate, request) || check.blocking(candidate.node) !== undefined) continue;
        for (; remaining > 0 && hasCapacity(candidate, request); remaining--) {
          const reservation = { request, active: true, generic: candidate.chooseGeneric(request.requirements) };
          candidate.reserve(reservation);
          trial.push([candidate, reservation]);
        }
      }
      return remaining === 0;
    });
  } finally {
    for (const [candidate, reservation] of trial) candidate.release(reservation);
  }
}

/** Locates tasks by the scheduler's own counts, which include its latest assignments. */
export function locateInServiceStates(services: ServiceStates): Locate {
  return (serviceId) => {
    const state = services.get(serviceId);
    if (state === undefined) return [];
    return [...state.activeByNode()]
      .filter(([candidate]) => !candidate.isRemoved)
      .map(([candidate, tasks]) => ({ node: candidate.node, tasks, replaced: tasks - state.stayingOn(candidate) }));
  };
}

/** Compares two lists of numbers by their first difference. Elements of `b` beyond the length of `a` are ignored. */
export function compareInOrder(a: readonly number[], b: readonly number[]): number {
  for (const [index, value] of a.entries()) if (value !== b[index]) return value - (b[index] ?? 0);
  return 0;
}

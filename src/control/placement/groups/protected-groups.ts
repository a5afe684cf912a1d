/** Finds out whether the protected data of a stack forms one group, and therefore has one instant. */
import { formatList, mergeOverlapping } from '../../../base/index.ts';
import {
  dataNameOf,
  declinesGroup,
  findGroupObstacles,
  hasSnapshots,
  isHostPath,
  potentialDataMounts,
  runsOnAnyNode,
  type Service,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { RuleGraph } from './relations.ts';
import { SpecRules } from './spec-rules.ts';
import { neighborsByRule } from './ties.ts';

/** The names of a stack's protected services with data, as one sorted list for each group. */
type ProtectedGroups = readonly (readonly string[])[];

/** Returns the services with snapshots that could be in one group, and that the user has not taken out of it. */
export function findProtectedSpecs(specs: readonly ServiceSpec[]): ServiceSpec[] {
  const obstacles = findGroupObstacles(specs);
  return specs.filter(
    (spec) => hasSnapshots(spec) && !obstacles.has(spec) && !declinesGroup(spec) && !runsOnAnyNode(spec),
  );
}

/** Returns the groups that the specs of one stack form once all of them are deployed. */
export function findProtectedGroups(specs: readonly ServiceSpec[]): ProtectedGroups {
  return groupByTies(specs, () => [...new Set(new SpecRules(specs).groups().values())]);
}

/** Returns the groups that the services of one stack form now. After a partial deployment, some of their rules have no effect yet. */
export function findLiveProtectedGroups(view: View, services: readonly Service[]): ProtectedGroups {
  const rules = new RuleGraph(view);
  const tiesOf = (service: Service) => [service, ...neighborsByRule(rules, service)].map(({ Spec }) => Spec);
  return groupByTies(
    services.map(({ Spec }) => Spec),
    () => services.map(tiesOf),
  );
}

/** @param findTies Returns lists of services that rules keep on one node. Most stacks have no protected data, and skip that work. */
function groupByTies(specs: readonly ServiceSpec[], findTies: () => (readonly ServiceSpec[])[]): ProtectedGroups {
  if (!specs.some(hasSnapshots)) return [];
  const members = findProtectedSpecs(specs).filter((spec) => potentialDataMounts(spec).length > 0);
  // A service of `docker stack deploy` has no rule for a volume that it shares.
  const writes = specs.flatMap((spec) => volumesOf(spec).map((volume) => ({ spec, volume })));
  const sharers = Array.from(Map.groupBy(writes, ({ volume }) => volume).values(), (all) =>
    all.map(({ spec }) => spec),
  );
  const groups = mergeOverlapping([...findTies(), ...sharers]);
  const byGroup = Map.groupBy(members, (spec) => groups.get(spec) ?? spec);
  return Array.from(byGroup.values(), (group) => group.map(({ Name = '' }) => Name).sort()).sort();
}

function volumesOf(spec: ServiceSpec): string[] {
  return potentialDataMounts(spec)
    .map(dataNameOf)
    .filter((name) => !isHostPath(name));
}

/** Returns a warning if the protected data of a stack is in several groups. */
export function describeSeparateGroups([first, ...others]: ProtectedGroups): string | undefined {
  if (first === undefined || others.length === 0) return undefined;
  const problem = `the data of ${formatList(first)} is protected separately from that of ${formatList(others.flat())}`;
  const effect = 'so they may disagree after a failover or a restore';
  const remedy = 'to protect them together, deploy the whole stack with x-ruche and the same placement for all';
  return `${problem}, ${effect}; ${remedy}; to accept this, give them the label ruche.placement.node=any`;
}

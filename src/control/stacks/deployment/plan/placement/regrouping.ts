/**
 * Finds the running tasks that must move, because a revision ties them to each other or to a node. It reads only the
 * specs, so it covers rollbacks too.
 *
 * A group is a set of services that must run on one node, with their volumes there.
 */
import { compareText, formatList } from '../../../../../base/index.ts';
import { COMMAND, hasGroupNode, isJob, nameOf, pinnedHostname, type ServiceSpec } from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { locateInStore, type Presence } from '../../../../placement/affinity/index.ts';
import { type Finding, findingsAbout, warningsAbout } from '../../../../runtime/write-context.ts';
import type { GroupMove, ServiceChange } from '../../revisions/compare.ts';
import { nameOfSpec } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import { GroupBuilder, type NodeGroup } from './group-builder.ts';
import { findNeeds, listensOnHost, listNames } from './single-host-needs.ts';

/** A member of a group that has active tasks. */
interface RunningMember {
  readonly change: ServiceChange;
  readonly spec: ServiceSpec;
  readonly liveSpec: ServiceSpec;
  readonly presences: readonly Presence[];
}

/** Adds `move` to the changes of the services whose tasks join their group. A warning with the code `regrouped` needs confirmation. */
export function planRegrouping(
  { view, stack, origin, kept, derivedNodes }: ProposedRevision,
  changes: readonly ServiceChange[],
): { readonly changes: readonly ServiceChange[]; readonly findings: readonly Finding[] } {
  const specs = changes.flatMap(({ desired }) => desired?.Spec ?? []);
  if (view.count('node') < 2 || !specs.some(hasGroupNode)) return { changes, findings: [] };
  const groups = new GroupBuilder(view, stack, specs);
  const running = runningMembers(view, changes);
  // Ask for confirmation only for the groups that the deployment forms by itself. A user who names the node of any
  // other service has asked for the move.
  const assumingOneMachine = new Set(findNeeds(specs).flatMap((need) => need.specs));
  const moves = new Map<string, GroupMove>();
  const regrouped: string[] = [];
  for (const group of new Set(specs.filter(hasGroupNode).map((spec) => groups.of(spec)))) {
    const members = running.filter(({ spec }) => group.includes(spec));
    const hostname = groups.dataHostsOf(group)[0] ?? group.map(pinnedHostname).find((name) => name !== undefined);
    const tied = members.filter((member) => getsNewTie(groups, member, members, hostname));
    if (tied.length === 0) continue;
    for (const [name, move] of movesOf(members, hostname)) moves.set(name, move);
    if (group.some((spec) => assumingOneMachine.has(spec))) regrouped.push(describeTies(tied, group, hostname, moves));
  }
  const requested = specs.filter((spec) => !derivedNodes?.has(nameOfSpec(spec)) && !kept?.has(nameOfSpec(spec)));
  return {
    changes: changes.map((change) => {
      const move = moves.get(change.name);
      return move === undefined ? change : { ...change, move };
    }),
    findings: [
      ...findingsAbout('question', stack, { regrouped }),
      ...warningsAbout(stack, { outage: describeAbandonedPorts(running, moves) }),
      ...requested.flatMap((spec) => describeOverriddenPin(groups, spec, { stack, origin })),
    ],
  };
}

function runningMembers(view: View, changes: readonly ServiceChange[]): RunningMember[] {
  const locate = locateInStore(view);
  return changes.flatMap((change) => {
    const { live, desired } = change;
    if (live === undefined || desired === undefined || isJob(live.Spec)) return [];
    const presences = locate(live.ID);
    return presences.length === 0 ? [] : { change, spec: desired.Spec, liveSpec: live.Spec, presences };
  });
}

function getsNewTie(
  groups: GroupBuilder,
  { change, spec, liveSpec, presences }: RunningMember,
  members: readonly RunningMember[],
  hostname: string | undefined,
): boolean {
  if (change.action === 'none') return false;
  const running = members.map((member) => member.spec);
  const companions = groups.rules.targetsOf(liveSpec, 'with');
  const isSpread = presences.length > 1;
  if (running.some((other) => (other !== spec || isSpread) && !companions.includes(other))) return true;
  const isNewlyPinned = pinnedHostname(spec) !== undefined && pinnedHostname(spec) !== pinnedHostname(liveSpec);
  if (hostname === undefined || !isNewlyPinned) return false;
  return !groups.dataHostsOf(running).includes(hostname);
}

/**
 * Returns the move of each member whose tasks are not on the group's node. Without a hostname, that is the node with
 * most of the group's tasks, which the scheduler would choose too.
 */
function movesOf(members: readonly RunningMember[], to: string | undefined): Array<[string, GroupMove]> {
  const all = members.flatMap(({ presences }) => presences);
  const tasksOn = ({ node }: Presence) => countTasks(all.filter((other) => other.node.ID === node.ID));
  const [busiest] = all.toSorted((a, b) => tasksOn(b) - tasksOn(a) || compareText(a.node.ID, b.node.ID));
  const isHome = ({ node }: Presence) =>
    to === undefined ? node.ID === busiest?.node.ID : node.Description?.Hostname === to;
  return members.flatMap(({ change, presences }): Array<[string, GroupMove]> => {
    const away = presences.filter((presence) => !isHome(presence));
    const from = away.map(({ node }) => nameOf('node', node)).sort();
    return away.length === 0 ? [] : [[change.name, { tasks: countTasks(away), from, to }]];
  });
}

function countTasks(presences: readonly Presence[]): number {
  return presences.reduce((sum, { tasks }) => sum + tasks, 0);
}

function describeTies(
  tied: readonly RunningMember[],
  group: NodeGroup,
  hostname: string | undefined,
  moves: ReadonlyMap<string, GroupMove>,
): string {
  const moving = group.filter((spec) => moves.has(nameOfSpec(spec)));
  const effect =
    moving.length === 0 ? 'no task has to move' : `tasks of ${listNames(moving)} stop, and start again there`;
  return `${listNames(tied.map(({ spec }) => spec))}: from now on kept on ${hostname ?? 'one node'}; ${effect}`;
}

function describeAbandonedPorts(running: readonly RunningMember[], moves: ReadonlyMap<string, GroupMove>): string[] {
  return running.flatMap(({ change: { name }, liveSpec }) => {
    const move = moves.get(name);
    if (move === undefined || !listensOnHost(liveSpec)) return [];
    return `${name}: its ports on the loopback address or the host network of ${formatList(move.from)} stop answering`;
  });
}

function describeOverriddenPin(
  groups: GroupBuilder,
  spec: ServiceSpec,
  { stack, origin }: Pick<ProposedRevision, 'stack' | 'origin'>,
): Finding[] {
  const written = pinnedHostname(spec);
  const [dataHost] = groups.dataHostsOf(groups.of(spec));
  if (written === undefined || dataHost === undefined || dataHost === written) return [];
  const outcome = `${spec.Name} stays with the data on ${dataHost}`;
  // The label of an earlier revision only says where the data was then, and a deployment may have added it.
  if (origin === 'rollback') return findingsAbout('note', stack, { placement: [outcome] });
  const placement = [
    `${outcome}, although ruche.placement.node names ${written}; move the data with "${COMMAND.volumeMove}"`,
  ];
  return warningsAbout(stack, { placement });
}

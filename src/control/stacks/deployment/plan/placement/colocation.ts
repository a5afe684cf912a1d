/**
 * Keeps the services together that assume one machine. It only adds the labels `ruche.placement.with` and `ruche.placement.node`, so
 * everything else finds these groups as it finds any other. See docs/design/scheduler.md#groups-that-a-deployment-forms.
 */

import { compareText } from '../../../../../base/index.ts';
import {
  desiredReplicas,
  equalCanonical,
  hasGroupNode,
  hasRequiredData,
  isJob,
  mountsApiSocket,
  type Node,
  type NodeId,
  nameOf,
  pinnedHostname,
  runsOnAnyNode,
  type ServiceSpec,
  usesHostNetwork,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { fitsTogether } from '../../../../placement/scheduler/index.ts';
import { findingsAbout, warningsAbout } from '../../../../runtime/write-context.ts';
import { nameOfSpec } from '../../revisions/lookup.ts';
import { type ProposedRevision, withFindings } from '../proposed-revision.ts';
import { GroupBuilder, type NodeGroup } from './group-builder.ts';
import { findNeeds, isProxyBackend, listNames, type Need, usesSwarmApi } from './single-host-needs.ts';
import {
  type HostState,
  hasStartRequirements,
  requirementsOf,
  type StartCheck,
  startObstacles,
} from './start-requirements.ts';

const WITH_LABEL = 'ruche.placement.with';
const NODE_LABEL = 'ruche.placement.node';
const ROUTES_ADVICE = "Ruche's own routes (ruche.http.host) work across nodes";

interface Context {
  readonly proposed: ProposedRevision;
  readonly groups: GroupBuilder;
  readonly localNode: NodeId | undefined;
  readonly hosts: ReadonlyMap<NodeId, HostState>;
}

/**
 * Services that the deployment places on one node. If the group has no hostname, the scheduler chooses its node, and
 * chooses another if that one fails.
 */
interface PlannedGroup {
  readonly members: NodeGroup;
  readonly needs: readonly Need[];
  readonly hostname: string | undefined;
}

/**
 * Adds the placement labels to a proposed revision, and the lines that its plan shows about them.
 *
 * @param localNode The node that has received the request. It is the first choice for services that meet on the host.
 * @param hosts What the nodes have reported for `checksBeforeColocation`.
 * @param requested Further needs, which the specs do not show.
 */
export function withColocation(
  proposed: ProposedRevision,
  localNode?: NodeId,
  hosts: ReadonlyMap<NodeId, HostState> = new Map(),
  requested: readonly Need[] = [],
): ProposedRevision {
  const { view, stack, content, kept } = proposed;
  const specs = content.Services.map(({ Spec }) => Spec);
  const needs = [...findNeeds(specs), ...requested];
  const isCluster = view.count('node') > 1;
  const unmet = [...describeOutsideProxy(specs, needs), ...describeSwarmClients(view, specs)];
  const warningsOf = (placement: readonly string[]) => (isCluster ? warningsAbout(stack, { placement }) : []);
  if (needs.length === 0) return withFindings(proposed, warningsOf(unmet));

  const groups = new GroupBuilder(
    view,
    stack,
    specs,
    requested.flatMap((need) => need.specs),
  );
  const context = { proposed, groups, localNode, hosts };
  unmet.push(...needs.flatMap((need) => meetNeed(groups, need)));
  const planned = planGroups(context, needs);
  unmet.push(
    ...planned.flatMap((group) => [...describeKeptMembers(context, group), ...describeLostRedundancy(context, group)]),
  );
  const Services = content.Services.map((service) => {
    const group = planned.find(({ members }) => members.includes(service.Spec));
    if (group === undefined || kept?.has(nameOfSpec(service.Spec))) return service;
    return { ...service, Spec: withGroupLabels(groups, stack, service.Spec, group) };
  });
  const unpinned = planned.flatMap(({ members }) => members).filter((spec) => pinnedHostname(spec) === undefined);
  const derivedNodes = new Set(unpinned.map(nameOfSpec));
  const notes = findingsAbout('note', stack, { placement: planned.map(describeGroup) });
  const labeled = { ...proposed, content: { ...content, Services }, derivedNodes };
  return withFindings(labeled, [...notes, ...warningsOf(unmet)]);
}

/**
 * Updates `ruche.placement.node` in the copy of an earlier revision, for the groups that follow their data. The label
 * only says where the data was then, and that node may no longer exist.
 */
export function withCurrentNodes(proposed: ProposedRevision): ProposedRevision {
  const { view, stack, content } = proposed;
  const specs = content.Services.map(({ Spec }) => Spec);
  if (!specs.some(hasGroupNode)) return proposed;
  const groups = new GroupBuilder(view, stack, specs);
  const derivedNodes = new Set<string>();
  const Services = content.Services.map((service) => {
    const { Spec } = service;
    const members = groups.of(Spec);
    const [dataHost, ...otherHosts] = groups.dataHostsOf(members);
    if (!hasGroupNode(Spec) || otherHosts.length > 0 || !followsData(groups, members)) return service;
    const node = settledNode(groups, Spec, members, Spec.Labels?.[WITH_LABEL]) ?? (pinnedHostname(Spec) && dataHost);
    if (node === undefined) return service;
    derivedNodes.add(nameOfSpec(Spec));
    return { ...service, Spec: { ...Spec, Labels: { ...Spec.Labels, [NODE_LABEL]: node } } };
  });
  return { ...proposed, content: { ...content, Services }, derivedNodes };
}

/** Reports whether a group has data that it must not leave. That data outweighs the node in its label. */
function followsData(groups: GroupBuilder, members: NodeGroup): boolean {
  return members.some((spec) => hasRequiredData(spec) && groups.recordsOf(spec).length > 0);
}

/**
 * Returns the live value of a service's `ruche.placement.node`, if its group follows its data and keeps its members and
 * their mounts. The label then has no effect, so a move, a failover or a restore must not make it a change to deploy.
 *
 * @param companions The value that the members get for `ruche.placement.with`.
 */
function settledNode(
  groups: GroupBuilder,
  spec: ServiceSpec,
  members: NodeGroup,
  companions: string | undefined,
): string | undefined {
  const mountsOf = ({ TaskTemplate }: ServiceSpec) => TaskTemplate?.ContainerSpec?.Mounts ?? [];
  const isSettled = (member: ServiceSpec) => {
    const live = groups.liveSpec(member) ?? {};
    const hasSameGroup = hasGroupNode(live) && live.Labels?.[WITH_LABEL] === companions;
    return hasSameGroup && equalCanonical(mountsOf(live), mountsOf(member));
  };
  if (!members.every(isSettled) || !followsData(groups, members)) return undefined;
  return groups.liveSpec(spec)?.Labels?.[NODE_LABEL];
}

/**
 * Returns the host paths and limits about which the nodes must be asked before the plan can choose a node for a group.
 * It is empty for most stacks.
 */
export function checksBeforeColocation(view: View, specs: readonly ServiceSpec[]): StartCheck[] {
  // Look at the ports directly. The labels that bind a port to the loopback address take effect only after
  // authorization, so `findNeeds` would not see them in a request.
  const hasHostPort = (spec: ServiceSpec) =>
    spec.EndpointSpec?.Ports?.some(({ PublishMode }) => PublishMode === 'host');
  const mayNameNode = specs.some((spec) => usesHostNetwork(spec) || hasHostPort(spec));
  if (!mayNameNode || !hasStartRequirements(specs)) return [];
  const nodes = [...view.list('node')].filter(({ Status }) => Status.State !== 'down');
  return specs.map((spec) => ({
    ...requirementsOf(spec, specs),
    service: nameOfSpec(spec),
    nodes,
    needsAllNodes: false,
  }));
}

/** Returns the service whose node the others join, among services that need one node. */
function anchorOf(groups: GroupBuilder, { kind, specs }: Need): ServiceSpec {
  const movable =
    kind === 'host' || kind === 'data' ? specs.find((spec) => groups.obstacleOf(spec) === undefined) : undefined;
  return movable ?? specs[0] ?? {};
}

/** Puts as many as possible of the services that need one node into a group, and returns a warning about the rest. */
function meetNeed(groups: GroupBuilder, need: Need): string[] {
  const anchor = anchorOf(groups, need);
  const others = need.specs.filter((spec) => spec !== anchor);
  if (others.length === 0) return describeLoneService(groups, anchor, need);
  // Add the services that already run on the anchor's node first. If not all can join, those that work now must keep
  // working.
  const anchorNodes = new Set(groups.nodesOf(anchor));
  const neighbors = others.filter((spec) => groups.nodesOf(spec).some((node) => anchorNodes.has(node)));
  const obstacles = new Map<ServiceSpec, string>();
  for (const spec of new Set([...neighbors, ...others])) {
    const obstacle = groups.join(anchor, spec);
    if (obstacle !== undefined && !arePlacedTogether(groups, anchor, spec)) obstacles.set(spec, obstacle);
  }
  if (obstacles.size === 0) return [];
  const causes = [...new Set(obstacles.values())].join('; ');
  const routes =
    (need.kind === 'host' || need.kind === 'socket') && need.specs.some(isProxyBackend) ? `; ${ROUTES_ADVICE}` : '';
  return [
    `${need.reason}, but ${anchor.Name} is not kept with ${listNames([...obstacles.keys()])} (${causes}); give them the same node, or accept this with the service label ${NODE_LABEL}=any${routes}`,
  ];
}

function describeLoneService(groups: GroupBuilder, spec: ServiceSpec, { kind, reason }: Need): string[] {
  if (fixedNodeOf(spec) !== undefined) return [];
  const advice = `accept this with the service label ${NODE_LABEL}=any`;
  if (kind === 'socket') return [`${reason}; make it global, use its Swarm mode, or ${advice}`];
  const obstacle = groups.obstacleOf(spec);
  return obstacle === undefined
    ? []
    : [`${reason}, but the node can change (${obstacle}); constrain it to one node, or ${advice}`];
}

/** Returns the hostname or the ID of the only node on which the user lets a service run. */
function fixedNodeOf(spec: ServiceSpec): string | undefined {
  const constraints = spec.TaskTemplate?.Placement?.Constraints ?? [];
  const [named] = constraints.flatMap((text) => /^\s*node\.(?:id|hostname)\s*==\s*(\S+)/i.exec(text)?.[1] ?? []);
  return named ?? pinnedHostname(spec);
}

function arePlacedTogether(groups: GroupBuilder, a: ServiceSpec, b: ServiceSpec): boolean {
  if (fixedNodeOf(a) !== undefined && fixedNodeOf(a) === fixedNodeOf(b)) return true;
  return groups.rules.targetsOf(a, 'with').includes(b) || groups.rules.targetsOf(b, 'with').includes(a);
}

function planGroups(context: Context, needs: readonly Need[]): PlannedGroup[] {
  const { groups } = context;
  const effective = needs.filter((need) => {
    const anchor = anchorOf(groups, need);
    return groups.obstacleOf(anchor) === undefined && (need.kind === 'host' || groups.of(anchor).length > 1);
  });
  const needsByGroup = Map.groupBy(effective, (need) => groups.of(anchorOf(groups, need)));
  return Array.from(needsByGroup, ([members, own]) => ({
    members,
    needs: own,
    hostname: chooseHost(context, members, own),
  }));
}

function chooseHost(context: Context, members: NodeGroup, needs: readonly Need[]): string | undefined {
  const { groups, proposed } = context;
  const [dataHost] = groups.dataHostsOf(members);
  const [written] = members.flatMap((spec) => pinnedHostname(spec) ?? []);
  const [previous] = members.flatMap((spec) => pinnedHostname(groups.liveSpec(spec) ?? {}) ?? []);
  const hostNeed = needs.find(({ kind }) => kind === 'host');
  if (hostNeed !== undefined) {
    // The label can name a node that the group has left, together with data that it no longer has.
    const inUse = members.flatMap((spec) => groups.nodesOf(spec));
    const named = previous === undefined ? [] : proposed.view.byName('node', previous);
    const isPreviousValid = named.some(({ ID }) => inUse.length === 0 || inUse.includes(ID));
    return dataHost ?? written ?? (isPreviousValid ? previous : bestHost(context, members, hostNeed));
  }
  // Name the node in the label if the group has data and gains a member. The scheduler knows only the data of services
  // that are in the group already, so a new member that starts first could create its own volume on another node. The
  // hostname then stays in the label, so that the next plan has no change.
  const hasNewMember = members.some((spec) => groups.liveSpec(spec) === undefined);
  const keepsLabel = previous !== undefined && members.some(hasRequiredData);
  return hasNewMember || keepsLabel || written !== undefined ? (dataHost ?? written) : undefined;
}

/**
 * Chooses the node for a group that must stay on one host. The choice does not depend on the current load, so that a
 * deployment chooses the node that its plan has named.
 */
function bestHost({ groups, proposed, localNode, hosts }: Context, members: NodeGroup, need: Need): string | undefined {
  const { view, content } = proposed;
  const inUse = need.specs.flatMap((spec) => groups.nodesOf(spec));
  const servicesOn = ({ ID }: Node) => inUse.filter((node) => node === ID).length;
  const ranked = [...view.list('node')].sort(
    (a, b) =>
      servicesOn(b) - servicesOn(a) ||
      Number(b.ID === localNode) - Number(a.ID === localNode) ||
      compareText(nameOf('node', a), nameOf('node', b)),
  );
  const services = content.Services.filter(({ Spec }) => members.includes(Spec));
  const specs = content.Services.map(({ Spec }) => Spec);
  const requirements = members.map((spec) => requirementsOf(spec, specs));
  const prepared = ranked.filter((node) => {
    const host = hosts.get(node.ID);
    return host !== undefined && requirements.every((each) => startObstacles(each, node, host).length === 0);
  });
  const candidates = prepared.length > 0 ? prepared : ranked;
  // If the group fits nowhere, choose the first candidate. The plan's placement forecast then reports the scheduler's
  // reason.
  const best = candidates.find((node) => fitsTogether(view, node, services)) ?? candidates[0];
  return best?.Description?.Hostname;
}

/**
 * Returns a spec with the placement labels of its group. Each member names all members, so that the group holds in
 * whichever order they are created.
 */
function withGroupLabels(
  groups: GroupBuilder,
  stack: string,
  spec: ServiceSpec,
  { members, hostname }: PlannedGroup,
): ServiceSpec {
  const shortName = (name: string) => {
    const key = name.slice(stack.length + 1);
    return name === `${stack}_${key}` && /^[a-zA-Z0-9]/.test(key) ? key : name;
  };
  const names = members.map(nameOfSpec).map(shortName).sort();
  const companions = names.length > 1 ? names.join(',') : spec.Labels?.[WITH_LABEL];
  const Labels = {
    ...spec.Labels,
    [NODE_LABEL]: pinnedHostname(spec) ?? settledNode(groups, spec, members, companions) ?? hostname ?? 'auto',
    ...(companions !== undefined && { [WITH_LABEL]: companions }),
  };
  return { ...spec, Labels };
}

function reasonsOf({ needs }: PlannedGroup): string {
  return needs.map(({ reason }) => reason).join(', and ');
}

/** Returns the services without which there would be no group. */
function causesOf({ needs }: PlannedGroup): ServiceSpec[] {
  return [
    ...new Set(needs.flatMap(({ kind, specs }) => (kind === 'host' || kind === 'data' ? specs : specs.slice(0, 1)))),
  ];
}

function describeGroup(group: PlannedGroup): string {
  const { members, needs, hostname } = group;
  const reasons = reasonsOf(group);
  const causes = causesOf(group);
  const subject = causes.length === members.length ? '' : ` of ${listNames(causes)}`;
  const hasProxy = needs.some(({ kind, specs }) => kind === 'socket' && specs.some(isProxyBackend));
  const advice = `to change that, set the service label ${NODE_LABEL}${subject} to a hostname or to "any"`;
  const routes = hasProxy ? `; ${ROUTES_ADVICE}` : '';
  return `${listNames(members)}: kept on ${hostname ?? 'one node'}, because ${reasons}; ${advice}${routes}`;
}

/** Warns when a service with several replicas joins a group. */
function describeLostRedundancy({ groups }: Context, group: PlannedGroup): string[] {
  const replicated = group.members.filter(
    (spec) => !isJob(spec) && desiredReplicas(spec) > 1 && !hasGroupNode(groups.liveSpec(spec) ?? {}),
  );
  if (replicated.length === 0) return [];
  return [
    `${listNames(replicated)}: all replicas run on one node and fail with it, because ${reasonsOf(group)}; to spread them, set the service label ${NODE_LABEL}=any on ${listNames(causesOf(group))}`,
  ];
}

/**
 * Warns about members of a group that a partial deployment leaves out, and therefore cannot give the placement labels.
 */
function describeKeptMembers({ groups, proposed }: Context, { members }: PlannedGroup): string[] {
  const kept = members.filter((spec) => proposed.kept?.has(nameOfSpec(spec)));
  const outdated = kept.filter((spec) => new Set(groups.rules.targetsOf(spec, 'with')).size < members.length);
  return outdated.length === 0
    ? []
    : [`${listNames(outdated)}: not kept with the whole group until you deploy all services`];
}

/**
 * Warns about services whose reverse proxy seems to be in another stack. A placement rule applies only within its own
 * stack, so nothing keeps them on the proxy's node.
 */
function describeOutsideProxy(specs: readonly ServiceSpec[], needs: readonly Need[]): string[] {
  if (needs.some(({ kind }) => kind === 'socket') || specs.some((spec) => mountsApiSocket(spec) && runsOnAnyNode(spec)))
    return [];
  const backends = specs.filter(
    (spec) => isProxyBackend(spec) && !runsOnAnyNode(spec) && fixedNodeOf(spec) === undefined,
  );
  if (backends.length === 0) return [];
  return [
    `${listNames(backends)}: a proxy finds container labels and VIRTUAL_HOST only through the API socket of the same node; name the proxy's node in the service label ${NODE_LABEL}; ${ROUTES_ADVICE}`,
  ];
}

function describeSwarmClients(view: View, specs: readonly ServiceSpec[]): string[] {
  const isPlaced = (spec: ServiceSpec) =>
    spec.Labels?.[NODE_LABEL] !== undefined ||
    spec.Mode?.Global !== undefined ||
    spec.TaskTemplate?.Placement?.Constraints?.length;
  const clients = specs.filter((spec) => mountsApiSocket(spec) && usesSwarmApi(spec, specs) && !isPlaced(spec));
  if (clients.length === 0 || ![...view.list('node')].some(({ Spec }) => Spec.Role === 'worker')) return [];
  return [
    `${listNames(clients)}: only the API socket of a manager serves the Swarm API; add the constraint node.role==manager, or the service label ruche.api.role=viewer`,
  ];
}

/**
 * Refuses the names that a Docker Engine would resolve to another stack's task.
 *
 * A task on a node-local network keeps the engine's resolver, because only the engine knows the addresses there. That resolver
 * knows no stacks. It has the hostname of each container on all of its networks, including the ingress network, and the aliases on
 * node-local networks. It asks Ruche only for the names that it does not have.
 */
import {
  hostnamePatternOf,
  isClusterWide,
  isPredefinedNetwork,
  joinsIngress,
  matchesConstraints,
  matchesHostname,
  modelError,
  type NetworkId,
  type Node,
  type ServiceSpec,
  taskNetworks,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { constraintsOf } from '../../../../replicas/tasks/index.ts';
import { type Finding, finding, type Write } from '../../../../runtime/write-context.ts';
import { nameOfSpec, stackOfSpec } from '../../revisions/lookup.ts';
import { wordsOf } from '../../revisions/service-names.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

/** A service with its names in lowercase. */
interface NamedService {
  readonly spec: ServiceSpec;
  readonly stack: string | undefined;
  /** See `hostnamePatternOf`. */
  readonly hostname: string | undefined;
  /** The service's full name and its aliases, by network ID. */
  readonly names: ReadonlyMap<string, readonly string[]>;
  readonly nodeLocalNetworks: readonly string[];
  readonly isOnIngress: boolean;
}

/** A name that `client` would resolve to a task of `intruder`, which belongs to another stack. */
interface Clash {
  readonly client: NamedService;
  readonly intruder: NamedService;
  readonly name: string;
  readonly isHostname: boolean;
}

export function hasDockerEngine({ Description }: Node): boolean {
  return Description?.Engine?.EngineVersion?.includes('+ruche.') === false;
}

export function engineNameRefusals(proposed: ProposedRevision): Finding[] {
  const { view, stack, content, kept } = proposed;
  const specs = content.Services.map(({ Spec }) => Spec);
  const refusals = checkStack(view, stack, specs).filter(({ subject }) => !kept?.has(subject));
  return refusals;
}

/**
 * Applies the same rule to the write of one service through the Docker API. A clash that exists already must not block
 * an update.
 *
 * @throws {RucheError} `spec-unusable`
 */
export function checkEngineNames(view: View, { transaction }: Write): void {
  if ([...view.list('network')].every(({ Spec }) => isClusterWide(Spec))) return;
  for (const change of transaction.changes) {
    if (change.kind !== 'put' || change.table !== 'service') continue;
    const { ID, Spec } = change.object;
    const stack = stackOfSpec(Spec);
    const own = [...view.list('service')].filter((service) => stackOfSpec(service.Spec) === stack);
    const before = own.map((service) => service.Spec);
    const after = [...own.filter((service) => service.ID !== ID).map((service) => service.Spec), Spec];
    const known = new Set(checkStack(view, stack, before).map(({ message }) => message));
    const added = checkStack(view, stack, after).find(({ message }) => !known.has(message));
    if (added !== undefined) throw modelError('spec-unusable', { reason: added.message });
  }
}

/** @param specs All services of the stack. Those without a stack count as one. */
function checkStack(view: View, stack: string | undefined, specs: readonly ServiceSpec[]): Finding[] {
  const nodes = [...view.list('node')].filter(hasDockerEngine);
  if (nodes.length === 0) return [];
  const live = Array.from(view.list('service'), ({ Spec }) => Spec);
  const own = specs.map((spec) => describe(view, spec, stack));
  const foreign = live.filter((spec) => stackOfSpec(spec) !== stack);
  const others = foreign.map((spec) => describe(view, spec, stackOfSpec(spec)));
  const all = [...own, ...others];
  const clashes = [
    ...own.flatMap((client) => findClashes(client, others, all)),
    ...others.flatMap((client) => findClashes(client, own, all)),
  ];
  return clashes
    .filter(({ client, intruder }) => nodes.some((node) => mayRunOn(client, node) && mayRunOn(intruder, node)))
    .map((clash) => refuse(clash, stack));
}

function describe(view: View, spec: ServiceSpec, stack: string | undefined): NamedService {
  const names = new Map<string, readonly string[]>();
  for (const { Target = '', Aliases = [] } of taskNetworks(spec)) {
    const lowercase = [nameOfSpec(spec), ...Aliases].map((name) => name.toLowerCase());
    if (!isPredefinedNetwork(Target)) names.set(Target, lowercase);
  }
  const nodeLocalNetworks = [...names.keys()].filter((id) => {
    const network = view.get('network', id as NetworkId); // A resolved spec refers to its networks by ID.
    return network !== undefined && !isClusterWide(network.Spec);
  });
  const hostname = hostnamePatternOf('', spec)?.toLowerCase();
  return { spec, stack, hostname, names, nodeLocalNetworks, isOnIngress: joinsIngress(spec, spec.Labels) };
}

function mayRunOn({ spec }: NamedService, node: Node): boolean {
  return matchesConstraints(constraintsOf(spec.TaskTemplate), node);
}

/** Returns the names of a service on the networks that it shares with a client. */
function namesSeenBy(client: NamedService, { names, hostname }: NamedService): string[] {
  const shared = [...names].flatMap(([network, list]) => (client.names.has(network) ? list : []));
  return shared.length === 0 || hostname === undefined ? shared : [...shared, hostname];
}

/** Returns the names that Ruche never resolves to another stack for a client: those of its own stack, and all full names. */
function protectedNames(client: NamedService, all: readonly NamedService[]): string[] {
  const words = new Set(wordsOf(client.spec).map((word) => word.toLowerCase()));
  return all.flatMap((service) => {
    const names = namesSeenBy(client, service);
    // Many stacks have an `app` on one LAN, and few of those look up their own name.
    if (service === client) return names.filter((name) => words.has(name));
    return service.stack === client.stack ? names : names.slice(0, 1);
  });
}

function findClashes(client: NamedService, candidates: readonly NamedService[], all: readonly NamedService[]): Clash[] {
  if (client.nodeLocalNetworks.length === 0) return [];
  const reserved = protectedNames(client, all);
  const visible = all.flatMap((service) => namesSeenBy(client, service));
  return candidates.flatMap((intruder) => {
    const { hostname, names, spec } = intruder;
    const fullName = nameOfSpec(spec).toLowerCase();
    const aliases = client.nodeLocalNetworks.flatMap((network) => names.get(network) ?? []);
    const alias = aliases.find((name) => name !== fullName && reserved.includes(name));
    if (alias !== undefined) return { client, intruder, name: alias, isHostname: false };
    if (hostname === undefined || hostname === fullName) return [];
    const isAmong = (list: readonly string[]) =>
      list.some((name) => name === hostname || matchesHostname(hostname, name));
    const isNeighbor = namesSeenBy(client, intruder).length > 0;
    // The ingress network has no names, so a hostname there hides any other name, and one with a dot hides an external name.
    const hidesOnIngress = client.isOnIngress && intruder.isOnIngress && (hostname.includes('.') || isAmong(visible));
    const hidesName = isNeighbor ? isAmong(reserved) : hidesOnIngress;
    return hidesName ? { client, intruder, name: hostname, isHostname: true } : [];
  });
}

/** The message names no service of another stack, because the user may not be allowed to see it. */
function refuse({ client, intruder, name, isHostname }: Clash, stack: string | undefined): Finding {
  const isOwnName = intruder.stack === stack;
  const subject = nameOfSpec((isOwnName ? intruder : client).spec);
  const problem = isOwnName
    ? `a Docker Engine would resolve ${name} to this service for a task of another stack that is on a node-local network`
    : `it is on a node-local network, so a Docker Engine would resolve ${name} to a task of another stack`;
  const separation =
    'keep the two on different nodes with "constraints: [node.hostname == NODE]" under deploy.placement';
  const uniqueHostname = `${stack ?? subject}-${name.replaceAll('.', '-').replaceAll('#', '{{.Task.Slot}}')}`;
  const renaming =
    isOwnName && isHostname ? `write "hostname: ${uniqueHostname}"` : 'use another name in one of the stacks';
  return finding('refusal', 'shared-name', subject, `${subject}: ${problem}; ${renaming}, or ${separation}`);
}

import type { Instant, RucheError } from '../../../base/index.ts';
import {
  acceptNetworkSpec,
  advise,
  checkEffective,
  type Explanation,
  findNetworkConflict,
  formatPrefix,
  INGRESS,
  ignoredOverlayOptions,
  isClusterWide,
  isEncrypted,
  type Network,
  type NetworkClaim,
  type NetworkId,
  type NetworkSpec,
  newId,
  requestedSubnets,
  requestedVxlanIds,
} from '../../../model/index.ts';
import type { Precondition, Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { findBlockingTask, findOverlappingBlock, networkRemoval, nodeBlocks } from '../../network/allocator/index.ts';
import { initialMeta, type Write, type WriteContext, warningsAbout } from '../../runtime/write-context.ts';

/** Network names that are reserved on every host. */
const hostNetworkNames = new Set(['bridge', 'host', 'docker_gwbridge']);

/**
 * Decides the creation of a swarm network. The allocator assigns its subnet afterward. A network cannot be updated.
 *
 * @throws {RucheError} If the spec is invalid, or its name, subnet or VXLAN ID is taken.
 */
export function networkCreation(view: View, requested: NetworkSpec, context: WriteContext): Write {
  const Spec = acceptSwarmNetwork(view, requested, context.apiMinor);
  const name = Spec.Name ?? '';
  const [existing] = view.byName('network', name);
  if (existing?.Spec.Name === name) throw controlError('network-name-taken', { name });
  if (existing !== undefined) throw controlError('network-name-conflict');
  const ingress = Spec.Ingress === true ? ingressNetwork(view) : undefined;
  if (ingress !== undefined) throw controlError('ingress-present', { id: ingress.ID });
  // Other drivers, such as macvlan, are local to each node and are meant to share the host's subnets.
  const needsOwnSubnets = isClusterWide(Spec) || Spec.Driver === 'bridge';
  if (needsOwnSubnets) checkSubnetsAndVxlanIdsFree(view, Spec);
  const id = newId(context.random) as NetworkId; // The cast only brands the new ID.
  const object: Network = { ID: id, ...initialMeta(view, context.now), Spec, Internal: { Revision: 0 } };
  const transaction: Transaction = {
    preconditions: [
      { kind: 'absent', table: 'network', id },
      { kind: 'nameFree', table: 'network', name },
      ...(needsOwnSubnets ? claimPreconditions(Spec) : []),
    ],
    changes: [{ kind: 'put', table: 'network', object, newVersion: true }],
  };
  return { id, name, transaction, warnings: warningsAbout(name, { driver: networkWarnings(view, Spec) }) };
}

/** Validates the spec of a new swarm network without regard to other networks, and returns it in its stored form. */
export function acceptSwarmNetwork(view: View, requested: NetworkSpec, apiMinor?: number): NetworkSpec {
  const spec = acceptNetworkSpec(requested, apiMinor, (driver) => hasDriver(view, driver));
  checkEffective(spec);
  const name = spec.Name ?? '';
  if (name === 'none') throw controlError('network-name-reserved', { name });
  if (hostNetworkNames.has(name)) throw controlError('network-name-taken', { name });
  return spec;
}

/** Builds the transaction that removes a network. Throws if a service or task still uses it. */
export function unusedNetworkRemoval(view: View, network: Network, now: Instant): Transaction {
  const error = inUseError(view, network);
  if (error !== undefined) throw error;
  return networkRemoval(view, network, now);
}

/** Returns an error that names a service or task using the network, or undefined if the network is unused. */
function inUseError(view: View, network: Network): RucheError | undefined {
  if (network.Spec.Ingress === true)
    for (const { ID } of view.find('service', 'network', INGRESS))
      return controlError('ingress-in-use', { service: ID });
  for (const { ID } of view.find('service', 'network', network.ID))
    return controlError('network-in-use', { id: network.ID, user: 'service', userId: ID });
  const task = findBlockingTask(view, network);
  return task && controlError('network-in-use', { id: network.ID, user: 'task', userId: task.ID });
}

/** Reports whether a service or task uses the network, so that it cannot be removed. */
export function isNetworkUsed(view: View, network: Network): boolean {
  return inUseError(view, network) !== undefined;
}

/** Returns the swarm network with this exact ID or case-sensitive name. */
export function findNetworkExact(view: View, idOrName: string): Network | undefined {
  return view.get('network', idOrName) ?? view.byName('network', idOrName).find(({ Spec }) => Spec.Name === idOrName);
}

/** Returns the ingress network, if there is one. */
export function ingressNetwork(view: View): Network | undefined {
  const [network] = view.find('network', 'role', INGRESS);
  return network;
}

function claimOf(spec: NetworkSpec): NetworkClaim {
  return {
    subnets: requestedSubnets(spec).map(formatPrefix),
    vxlanIds: requestedVxlanIds(spec.Options),
    isIngress: spec.Ingress === true,
  };
}

/** Returns the precondition that keeps a concurrent creation from taking the same subnet, VXLAN ID or ingress role. */
function claimPreconditions(spec: NetworkSpec): readonly Precondition[] {
  const claim = claimOf(spec);
  const isEmpty = claim.subnets.length === 0 && claim.vxlanIds.length === 0 && !claim.isIngress;
  if (isEmpty) return [];
  return [{ kind: 'networkFree', table: 'network', ...claim }];
}

/** Throws if a requested subnet or VXLAN ID is in use. Scans all networks, and for a subnet also all nodes. */
export function checkSubnetsAndVxlanIdsFree(view: View, spec: NetworkSpec): void {
  const claim = { ...claimOf(spec), isIngress: false };
  if (claim.subnets.length === 0 && claim.vxlanIds.length === 0) return;
  for (const other of view.list('network')) {
    const conflict = findNetworkConflict(claim, other);
    const network = other.Spec.Name ?? '';
    if (conflict?.kind === 'vxlan-id') throw controlError('vxlan-id-in-use', { id: conflict.id, network });
    if (conflict?.kind === 'subnet')
      throw controlError('subnet-in-use', { subnet: conflict.claimed, other: conflict.taken, network });
  }
  const subnets = requestedSubnets(spec);
  // A bridge network may be meant for only some nodes, so each node reports its own conflicts instead.
  const blocks = subnets.length === 0 || !isClusterWide(spec) ? [] : nodeBlocks(view.list('node'));
  for (const subnet of subnets) {
    const block = findOverlappingBlock(subnet, blocks);
    if (block !== undefined)
      throw controlError('subnet-on-node', { subnet: formatPrefix(subnet), what: block.description, node: block.node });
  }
}

/** Warns if no node supports the network yet, or if an option has no effect. */
export function networkWarnings(view: View, spec: NetworkSpec): readonly Explanation[] {
  const { Driver = '' } = spec;
  if (!isClusterWide(spec))
    return hasDriver(view, Driver)
      ? []
      : [`tasks on this network will stay pending until a node has the driver ${Driver}`];
  const warnings: Explanation[] = [];
  if (isEncrypted(spec, view.cluster()?.Spec) && !canEncrypt(view))
    warnings.push(
      advise`tasks on this network will stay pending until a node has WireGuard; run "${{ Kind: 'check-host' }}" on a node for setup instructions`,
    );
  const ignored = ignoredOverlayOptions(spec);
  if (ignored.length > 0) warnings.push(`these options have no effect on an overlay network: ${ignored.join(', ')}`);
  return warnings;
}

/** Reports whether any node's engine has the network driver. Scans nodes until it finds one. */
function hasDriver(view: View, driver: string): boolean {
  for (const { Description } of view.list('node'))
    if (Description?.Engine?.Plugins?.some(({ Type, Name }) => Type === 'Network' && Name === driver) === true)
      return true;
  return false;
}

/** Reports whether any node supports encrypted networks. Scans nodes until it finds one. */
function canEncrypt(view: View): boolean {
  for (const { Description } of view.list('node')) if (Description?.Internal?.TunnelKeys !== undefined) return true;
  return false;
}

import { findOverlappingBlock, nodeBlocks } from '../../../control/index.ts';
import {
  acceptNetworkSpec,
  checkEffective,
  formatPrefix,
  ignoredOverlayOptions,
  isClusterWide,
  isEncrypted,
  modelError,
  type Network,
  type NetworkId,
  type NetworkSpec,
  networkCreateSchema,
  newId,
  overlaps,
  parsePrefix,
  requestedSubnets,
  requestedVxlanIds,
  scopeProblem,
  type Timestamp,
  timestamp,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { type ApiResponse, json } from '../../http/response.ts';
import type { ApiPorts, SwarmControl } from '../../ports.ts';
import { commit, requireManager } from '../manager-access.ts';
import { findNetworkExact, ingressNetwork } from './find.ts';
import { callLocalEngine, findLocal } from './local.ts';

/** Network names that are reserved on every host. */
const hostNetworkNames = new Set(['bridge', 'host', 'docker_gwbridge']);

/** Creates a swarm network and waits for its subnet, or forwards the request to the local engine. */
export async function createNetwork(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const requested = await readDocument(exchange, networkCreateSchema, MAX_SPEC_BYTES);
  if ((requested.Name ?? '') === '') throw modelError('network-name-invalid', { name: '' });
  const badScope = scopeProblem(requested);
  if (!isForSwarm(requested)) {
    // A misspelled `--scope swarm` would otherwise create a local network.
    if (badScope !== undefined) throw modelError('spec-unusable', { reason: `network: ${badScope}` });
    checkFreeInSwarm(ports.swarm.manager()?.view(), requested);
    return json(await callLocalEngine(ports, exchange, { method: 'POST', body: requested }), 201);
  }
  requireManagerForNetwork(ports.swarm, requested);
  const manager = requireManager(ports.swarm);
  const spec = acceptNetworkSpec(requested, exchange.apiMinor, (driver) => hasDriver(manager.view(), driver));
  checkEffective(spec);
  await checkLocalNameFree(ports, exchange, spec.Name ?? '');
  const id = newId(ports.random) as NetworkId;
  await commit(ports.swarm, exchange.signal, 'the network', (view, now) =>
    buildCreation(view, id, spec, timestamp(now)),
  );
  const waiting = (await waitForAllocation(ports, exchange, id))?.Internal.PendingReason;
  const warning =
    waiting === undefined ? creationWarning(manager.view(), spec) : `the network has no subnet yet: ${waiting}`;
  return json({ Id: id, Warning: [warning, badScope].filter(Boolean).join('; ') }, 201);
}

/** On a manager, throws if a local bridge would have the name or the subnet of a swarm network. */
function checkFreeInSwarm(view: View | undefined, spec: NetworkSpec): void {
  const { ConfigOnly, Driver, Name: name = '' } = spec;
  if (view === undefined || ConfigOnly === true || (Driver || 'bridge') !== 'bridge') return;
  if (findNetworkExact(view, name) !== undefined) throw apiError('network-name-taken', { name });
  checkSubnetsAndVxlanIdsFree(view, { ...spec, Driver: 'bridge' });
}

/** Config-only networks hold per-host settings, so they are always local. */
function isForSwarm({ Driver, Scope, Ingress, ConfigOnly }: NetworkSpec): boolean {
  return ConfigOnly !== true && (Driver === 'overlay' || Scope === 'swarm' || Ingress === true);
}

/** Throws Docker's network-specific errors if this node is not a manager. */
function requireManagerForNetwork(swarm: SwarmControl, { Driver }: NetworkSpec): void {
  const membership = swarm.membership();
  if (swarm.manager() === undefined && membership.kind === 'inactive')
    throw apiError((Driver ?? 'overlay') === 'overlay' ? 'overlay-without-swarm' : 'swarm-scope-without-swarm');
  if (membership.kind === 'active' && membership.role === 'worker') throw apiError('overlay-from-worker');
  requireManager(swarm);
}

async function checkLocalNameFree(ports: ApiPorts, exchange: Exchange, name: string): Promise<void> {
  if (name === 'none') throw apiError('network-name-reserved', { name });
  const isTaken = hostNetworkNames.has(name) || (await findLocal(ports, exchange, name)) !== undefined;
  if (isTaken) throw apiError('network-name-taken', { name });
}

function buildCreation(view: View, id: NetworkId, Spec: NetworkSpec, now: Timestamp): Transaction {
  const name = Spec.Name ?? '';
  const [existing] = view.byName('network', name);
  if (existing?.Spec.Name === name) throw apiError('network-name-taken', { name });
  if (existing !== undefined) throw apiError('network-name-conflict');
  const ingress = Spec.Ingress === true ? ingressNetwork(view) : undefined;
  if (ingress !== undefined) throw apiError('ingress-present', { id: ingress.ID });
  // Other drivers, such as macvlan, are local to each node and are meant to share the host's subnets.
  if (isClusterWide(Spec) || Spec.Driver === 'bridge') checkSubnetsAndVxlanIdsFree(view, Spec);
  const object: Network = {
    ID: id,
    Version: { Index: 0 },
    CreatedAt: now,
    UpdatedAt: now,
    Spec,
    Internal: { Revision: 0 },
  };
  return {
    preconditions: [
      { kind: 'absent', table: 'network', id },
      { kind: 'nameFree', table: 'network', name },
    ],
    changes: [{ kind: 'put', table: 'network', object, newVersion: true }],
  };
}

/** Throws if a requested subnet or VXLAN ID is in use. Scans all networks, and for a subnet also all nodes. */
function checkSubnetsAndVxlanIdsFree(view: View, spec: NetworkSpec): void {
  const subnets = requestedSubnets(spec);
  const ids = new Set(requestedVxlanIds(spec.Options));
  if (subnets.length === 0 && ids.size === 0) return;
  for (const { Spec, Allocated } of view.list('network')) {
    const inUse =
      Allocated === undefined || Spec.Driver === 'bridge' ? Spec : { IPAM: Allocated.IPAM, Options: Allocated.Options };
    const taken = requestedVxlanIds(inUse.Options).find((id) => ids.has(id));
    if (taken !== undefined) throw apiError('vxlan-id-in-use', { id: taken, network: Spec.Name ?? '' });
    for (const { Subnet: text = '' } of inUse.IPAM?.Config ?? []) {
      const other = parsePrefix(text);
      const conflict = other && subnets.find((subnet) => overlaps(subnet, other));
      if (conflict)
        throw apiError('subnet-in-use', { subnet: formatPrefix(conflict), other: text, network: Spec.Name ?? '' });
    }
  }
  // A bridge network may be meant for only some nodes, so each node reports its own conflicts instead.
  const blocks = subnets.length === 0 || !isClusterWide(spec) ? [] : nodeBlocks(view.list('node'));
  for (const subnet of subnets) {
    const block = findOverlappingBlock(subnet, blocks);
    if (block !== undefined)
      throw apiError('subnet-on-node', { subnet: formatPrefix(subnet), what: block.description, node: block.node });
  }
}

/** How long the response waits for a subnet. Allocation takes milliseconds, but a new leader reads all tasks first. */
const ALLOCATION_TIMEOUT_MS = 2_000;

/** Waits for the allocation to settle, and returns the network. On timeout or abort, returns its current state. */
function waitForAllocation(ports: ApiPorts, exchange: Exchange, id: NetworkId): Promise<Network | undefined> {
  const manager = requireManager(ports.swarm);
  const current = () => manager.view().get('network', id);
  if (isAllocationSettled(current())) return Promise.resolve(current());
  return new Promise((resolve) => {
    const finish = () => {
      stopWatching();
      stopWaiting();
      exchange.signal.removeEventListener('abort', finish);
      resolve(current());
    };
    const stopWatching = manager.watch(({ changes }) => {
      for (const changed of changes) if (changed.id === id && isAllocationSettled(current())) finish();
    });
    const stopWaiting = ports.clock.after(ALLOCATION_TIMEOUT_MS, finish);
    exchange.signal.addEventListener('abort', finish, { once: true });
  });
}

function isAllocationSettled(network: Network | undefined): boolean {
  return network === undefined || network.Allocated !== undefined || network.Internal.PendingReason !== undefined;
}

/** Warns if no node supports the network yet, or if an option has no effect. Otherwise returns an empty string. */
export function creationWarning(view: View, spec: NetworkSpec): string {
  const { Driver = '' } = spec;
  if (!isClusterWide(spec))
    return hasDriver(view, Driver)
      ? ''
      : `tasks on this network will stay pending until a node has the driver ${Driver}`;
  const warnings: string[] = [];
  if (isEncrypted(spec) && !canEncrypt(view))
    warnings.push(
      'tasks on this network will stay pending until a node has WireGuard; run `ruche doctor` on a node for setup instructions',
    );
  const ignored = ignoredOverlayOptions(spec);
  if (ignored.length > 0) warnings.push(`these options have no effect on an overlay network: ${ignored.join(', ')}`);
  return warnings.join('; ');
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

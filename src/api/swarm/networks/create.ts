import type { Random } from '../../../base/index.ts';
import { blockOver, nodeBlocks } from '../../../control/index.ts';
import {
  acceptNetworkSpec,
  chosenSubnets,
  chosenVxlanIds,
  formatPrefix,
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
  type Timestamp,
  timestamp,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { type ApiResponse, json } from '../../http/response.ts';
import type { ApiPorts, SwarmControl } from '../../ports.ts';
import { commit, managerOf } from '../manager-access.ts';
import { ingressNetwork } from './find.ts';
import { askLocal, findLocal } from './local.ts';

/** Names of networks that every machine has. */
const machineNetworks = new Set(['bridge', 'host', 'none', 'docker_gwbridge']);

/** `POST /networks/create`: one of the swarm, which has its subnet when this answers, or one of the machine's own engine. */
export async function createNetwork(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const sent = await readDocument(exchange, networkCreateSchema, MAX_SPEC_BYTES);
  if ((sent.Name ?? '') === '') throw modelError('network-name-invalid', { name: '' });
  if (!isForSwarm(sent)) return json(await askLocal(ports, exchange, { method: 'POST', body: sent }), 201);
  requireManager(ports.swarm, sent);
  const manager = managerOf(ports.swarm);
  const spec = acceptNetworkSpec(sent, exchange.apiMinor, (driver) => hasDriver(manager.view(), driver));
  await refuseLocalName(ports, exchange, spec.Name ?? '');
  const id = newNetworkId(ports.random);
  await commit(ports.swarm, exchange.signal, 'the network', (view, now) => creation(view, id, spec, timestamp(now)));
  const waiting = (await whenAllocated(ports, exchange, id))?.Internal.Waiting;
  const Warning =
    waiting === undefined ? creationWarning(manager.view(), spec) : `the network has no subnet yet: ${waiting}`;
  return json({ Id: id, Warning }, 201);
}

/** Config-only networks hold settings of one machine. */
function isForSwarm({ Driver, Scope, Ingress, ConfigOnly }: NetworkSpec): boolean {
  return ConfigOnly !== true && (Driver === 'overlay' || Scope === 'swarm' || Ingress === true);
}

/** Docker's own words and statuses where this node is no manager. */
function requireManager(swarm: SwarmControl, { Driver }: NetworkSpec): void {
  const membership = swarm.membership();
  if (swarm.manager() === undefined && membership.kind === 'inactive')
    throw apiError((Driver ?? 'overlay') === 'overlay' ? 'overlay-without-swarm' : 'swarm-scope-without-swarm');
  if (membership.kind === 'active' && membership.role === 'worker') throw apiError('overlay-from-worker');
  managerOf(swarm);
}

async function refuseLocalName(ports: ApiPorts, exchange: Exchange, name: string): Promise<void> {
  const isTaken = machineNetworks.has(name) || (await findLocal(ports, exchange, name)) !== undefined;
  if (isTaken) throw apiError('network-name-taken', { name });
}

function newNetworkId(random: Random): NetworkId {
  return newId(random) as NetworkId; // a new id is of the kind that it is made for
}

function creation(view: View, id: NetworkId, Spec: NetworkSpec, now: Timestamp): Transaction {
  const name = Spec.Name ?? '';
  const [same] = view.byName('network', name);
  if (same?.Spec.Name === name) throw apiError('network-name-taken', { name });
  if (same !== undefined) throw apiError('network-name-conflict');
  const ingress = Spec.Ingress === true ? ingressNetwork(view) : undefined;
  if (ingress !== undefined) throw apiError('ingress-present', { id: ingress.ID });
  // Others are each node's own, and mean to be in its networks.
  if (isClusterWide(Spec) || Spec.Driver === 'bridge') checkFree(view, Spec);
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

/** Refuses subnets and VXLAN ids that are taken, by whom. Walks all networks, and all nodes where a subnet is asked for. */
function checkFree(view: View, spec: NetworkSpec): void {
  const subnets = chosenSubnets(spec);
  const ids = new Set(chosenVxlanIds(spec.Options));
  if (subnets.length === 0 && ids.size === 0) return;
  for (const { Spec, Allocated } of view.list('network')) {
    const held =
      Allocated === undefined || Spec.Driver === 'bridge' ? Spec : { IPAM: Allocated.IPAM, Options: Allocated.Options };
    const taken = chosenVxlanIds(held.Options).find((id) => ids.has(id));
    if (taken !== undefined) throw apiError('vxlan-id-taken', { id: taken, network: Spec.Name ?? '' });
    for (const { Subnet: text = '' } of held.IPAM?.Config ?? []) {
      const other = parsePrefix(text);
      const clash = other && subnets.find((subnet) => overlaps(subnet, other));
      if (clash) throw apiError('subnet-taken', { subnet: formatPrefix(clash), other: text, network: Spec.Name ?? '' });
    }
  }
  // A bridge may be meant for some nodes: those that can't have it say so.
  const blocks = subnets.length === 0 || !isClusterWide(spec) ? [] : nodeBlocks(view.list('node'));
  for (const subnet of subnets) {
    const block = blockOver(subnet, blocks);
    if (block !== undefined)
      throw apiError('subnet-on-node', { subnet: formatPrefix(subnet), what: block.what, node: block.node });
  }
}

/** A leader allocates within milliseconds; one that was just chosen reads all tasks first. Then the answer does not wait for it. */
const ALLOCATION_TIMEOUT_MS = 2_000;

/** The new network once it has a subnet, or says why it has none; as it is after a while, or when it is gone again. */
function whenAllocated(ports: ApiPorts, exchange: Exchange, id: NetworkId): Promise<Network | undefined> {
  const manager = managerOf(ports.swarm);
  const now = () => manager.view().get('network', id);
  if (isDecided(now())) return Promise.resolve(now());
  return new Promise((resolve) => {
    const end = () => {
      stopWatching();
      stopWaiting();
      exchange.signal.removeEventListener('abort', end);
      resolve(now());
    };
    const stopWatching = manager.watch(({ changes }) => {
      for (const changed of changes) if (changed.id === id && isDecided(now())) end();
    });
    const stopWaiting = ports.clock.after(ALLOCATION_TIMEOUT_MS, end);
    exchange.signal.addEventListener('abort', end, { once: true });
  });
}

function isDecided(network: Network | undefined): boolean {
  return network === undefined || network.Allocated !== undefined || network.Internal.Waiting !== undefined;
}

/** What a network lacks as yet, told to whoever makes one; empty where it lacks nothing. */
export function creationWarning(view: View, spec: NetworkSpec): string {
  const { Driver = '' } = spec;
  if (!isClusterWide(spec))
    return hasDriver(view, Driver) ? '' : `services on this network wait until a node has the driver ${Driver}`;
  return isEncrypted(spec) && !canEncrypt(view)
    ? 'services on this network wait until a node has WireGuard: `ruche doctor` says there how to get it'
    : '';
}

/** Whether the engine of any node has a driver of networks. Walks the nodes until it finds one. */
function hasDriver(view: View, driver: string): boolean {
  for (const { Description } of view.list('node'))
    if (Description?.Engine?.Plugins?.some(({ Type, Name }) => Type === 'Network' && Name === driver) === true)
      return true;
  return false;
}

/** Whether any node does. Walks them until it finds one. */
function canEncrypt(view: View): boolean {
  for (const { Description } of view.list('node')) if (Description?.Internal?.TunnelKeys !== undefined) return true;
  return false;
}

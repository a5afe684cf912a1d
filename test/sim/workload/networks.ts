import { apiError } from '../../../src/api/index.ts';
import type { Instant, Random } from '../../../src/base/index.ts';
import { controlError, networkRemoval } from '../../../src/control/index.ts';
import {
  acceptNetworkSpec,
  isPredefinedNetwork,
  type Network,
  type NetworkId,
  newId,
  portKey,
  type Service,
  type ServiceSpec,
  timestamp,
  VXLAN_OPTION,
} from '../../../src/model/index.ts';
import type { Precondition, Transaction, View } from '../../../src/store/index.ts';
import type { ScenarioEvent } from '../plan/plan.ts';
import type { Request } from '../plan/request.ts';
import { pick, withProbability } from '../virtual/index.ts';
import { REQUEST_LABEL } from './service-spec.ts';

type NetworkRequest = Extract<Request, { kind: 'createNetwork' | 'removeNetwork' }>;

/** A large network, a small one that runs out of addresses, and one that is repeatedly removed and recreated. */
const names = ['large', 'small', 'fleeting'] as const;
const SMALL_SUBNET = '10.9.0.0/28';
/** The VXLAN ID is explicit, so that a recreated network immediately needs the same ID again. */
const SMALL_VXLAN_ID = '9000';

export function initialNetworkRequests(random: Random): readonly Request[] {
  return names.map((network) => createNetworkRequest(network, random));
}

/** Creates or removes a network, usually the short-lived one. */
export function networkRequest(random: Random): Request {
  const network = withProbability(random, 0.8) ? 'fleeting' : (pick(random, names) ?? 'fleeting');
  return withProbability(random, 0.5) ? { kind: 'removeNetwork', network } : createNetworkRequest(network, random);
}

/**
 * Removes and recreates a network without waiting for tasks to stop, as when a stack is redeployed. The removal is
 * rejected if other services use the network.
 */
export function recreateNetwork(atMs: number): readonly ScenarioEvent[] {
  const network = 'fleeting';
  return [
    { atMs: atMs + 20, request: { kind: 'removeNetwork', network } },
    { atMs: atMs + 40, request: { kind: 'createNetwork', network, ipv6: false } },
  ];
}

function createNetworkRequest(network: string, random: Random): Request {
  const ipv6 = withProbability(random, 0.4);
  return network === 'small'
    ? { kind: 'createNetwork', network, subnet: SMALL_SUBNET, ipv6: false }
    : { kind: 'createNetwork', network, ipv6 };
}

/** Randomly adds networks and published ports to a create or update request. */
export function withNetworks(request: Request, random: Random): Request {
  if (request.kind !== 'create' && request.kind !== 'update') return request;
  if (!withProbability(random, request.kind === 'create' ? 0.6 : 0.2)) return request;
  const networks = names.filter((name) => withProbability(random, name === 'large' ? 0.6 : 0.25));
  const ports = [0, 8_000 + random.below(4)].filter(() => withProbability(random, 0.25));
  const networking = { ...(networks.length > 0 && { networks }), ...(ports.length > 0 && { ports }) };
  return request.kind === 'create'
    ? { ...request, defaultSpec: { ...request.defaultSpec, ...networking } }
    : { ...request, defaultSpec: { ...request.defaultSpec, ...networking } };
}

/** Builds the transaction that the API would build for a network request. */
export function networkTransaction(
  view: View,
  request: NetworkRequest,
  requestNumber: number,
  { random, now }: { readonly random: Random; readonly now: Instant },
): Transaction {
  const [network] = view.byName('network', request.network);
  if (request.kind === 'removeNetwork') {
    if (network === undefined) throw controlError('object-not-found', { object: 'network', id: request.network });
    return networkRemoval(view, network, now);
  }
  if (network !== undefined) throw apiError('network-name-taken', { name: request.network });
  const { network: Name, subnet: Subnet, ipv6 } = request;
  const sent = { Name, Labels: { [REQUEST_LABEL]: String(requestNumber) }, ...(ipv6 && { EnableIPv6: true }) };
  const Spec = acceptNetworkSpec({ ...sent, ...(Subnet !== undefined && explicitIpamAndVxlan(Subnet)) });
  const createdAt = timestamp(view.storeTime);
  const object: Network = {
    ID: newId(random) as NetworkId, // A new ID can be cast to any ID type.
    Version: { Index: 0 },
    CreatedAt: createdAt,
    UpdatedAt: createdAt,
    Spec,
    Internal: { Revision: 0 },
  };
  return {
    preconditions: [
      { kind: 'absent', table: 'network', id: object.ID },
      { kind: 'nameFree', table: 'network', name: Name },
    ],
    changes: [{ kind: 'put', table: 'network', object, newVersion: true }],
  };
}

function explicitIpamAndVxlan(Subnet: string) {
  return { IPAM: { Config: [{ Subnet }] }, Options: { [VXLAN_OPTION]: SMALL_VXLAN_ID } };
}

/** Replaces network names in the spec with IDs, as the API does. Throws if a network does not exist. */
export function withNetworkIds(view: View, spec: ServiceSpec): ServiceSpec {
  const networks = spec.TaskTemplate?.Networks;
  if (networks === undefined) return spec;
  const Networks = networks.map(({ Target = '', ...rest }) => {
    const found = view.get('network', Target) ?? view.byName('network', Target)[0];
    if (found === undefined && !isPredefinedNetwork(Target))
      throw apiError('service-network-not-found', { name: Target });
    return { ...rest, Target: found?.ID ?? Target };
  });
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks } };
}

/** Returns the network and port preconditions that the API attaches when it writes a spec. */
export function specPreconditions(spec: ServiceSpec, existing?: Service): readonly Precondition[] {
  const ports = (spec.EndpointSpec?.Ports ?? []).filter(({ PublishedPort = 0 }) => PublishedPort !== 0);
  return [
    ...(spec.TaskTemplate?.Networks ?? []).map(
      ({ Target = '' }): Precondition => ({ kind: 'exists', table: 'network', id: Target }),
    ),
    ...ports.map(
      (port): Precondition => ({
        kind: 'portFree',
        table: 'service',
        port: portKey(port),
        mode: port.PublishMode ?? 'ingress',
        ...(existing !== undefined && { exceptId: existing.ID }),
      }),
    ),
  ];
}

import type { Random } from '../../../src/base/index.ts';
import { controlError, networkCreation, unusedNetworkRemoval, type WriteContext } from '../../../src/control/index.ts';
import { VXLAN_OPTION } from '../../../src/model/index.ts';
import type { Transaction, View } from '../../../src/store/index.ts';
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
  context: WriteContext,
): Transaction {
  if (request.kind === 'removeNetwork') {
    const [network] = view.byName('network', request.network);
    if (network === undefined) throw controlError('object-not-found', { object: 'network', id: request.network });
    return unusedNetworkRemoval(view, network, context.now);
  }
  const { network: Name, subnet: Subnet, ipv6 } = request;
  const sent = { Name, Labels: { [REQUEST_LABEL]: String(requestNumber) }, ...(ipv6 && { EnableIPv6: true }) };
  const spec = { ...sent, ...(Subnet !== undefined && explicitIpamAndVxlan(Subnet)) };
  return networkCreation(view, spec, context).transaction;
}

function explicitIpamAndVxlan(Subnet: string) {
  return { IPAM: { Config: [{ Subnet }] }, Options: { [VXLAN_OPTION]: SMALL_VXLAN_ID } };
}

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
import { happens, pick } from '../virtual/index.ts';
import { REQUEST_LABEL } from './service-spec.ts';

type NetworkRequest = Extract<Request, { kind: 'createNetwork' | 'removeNetwork' }>;

/** One that is large, one in which addresses run out, one that comes and goes. */
const names = ['large', 'small', 'fleeting'] as const;
const SMALL_SUBNET = '10.9.0.0/28';
/** Asked for by name, so that the next network of that subnet wants it again at once. */
const SMALL_VXLAN_ID = '9000';

export function firstNetworks(random: Random): readonly Request[] {
  return names.map((network) => creation(network, random));
}

/** The network that comes and goes, now and then another. */
export function networkRequest(random: Random): Request {
  const network = happens(random, 0.8) ? 'fleeting' : (pick(random, names) ?? 'fleeting');
  return happens(random, 0.5) ? { kind: 'removeNetwork', network } : creation(network, random);
}

/** Who removes a stack and makes it anew does not wait for its tasks to stop. Refused while other services are in the network. */
export function networkAnew(atMs: number): readonly ScenarioEvent[] {
  const network = 'fleeting';
  return [
    { atMs: atMs + 20, request: { kind: 'removeNetwork', network } },
    { atMs: atMs + 40, request: { kind: 'createNetwork', network, six: false } },
  ];
}

function creation(network: string, random: Random): Request {
  const six = happens(random, 0.4);
  return network === 'small'
    ? { kind: 'createNetwork', network, subnet: SMALL_SUBNET, six: false }
    : { kind: 'createNetwork', network, six };
}

/** The request with networks and ports for some services that it makes or changes. */
export function wired(request: Request, random: Random): Request {
  if (request.kind !== 'create' && request.kind !== 'update') return request;
  if (!happens(random, request.kind === 'create' ? 0.6 : 0.2)) return request;
  const networks = names.filter((name) => happens(random, name === 'large' ? 0.6 : 0.25));
  const ports = [0, 8_000 + random.below(4)].filter(() => happens(random, 0.25));
  const wires = { ...(networks.length > 0 && { networks }), ...(ports.length > 0 && { ports }) };
  return request.kind === 'create'
    ? { ...request, wish: { ...request.wish, ...wires } }
    : { ...request, wish: { ...request.wish, ...wires } };
}

/** What the API makes of a request about a network. */
export function networkTransaction(
  view: View,
  request: NetworkRequest,
  number: number,
  { random, now }: { readonly random: Random; readonly now: Instant },
): Transaction {
  const [network] = view.byName('network', request.network);
  if (request.kind === 'removeNetwork') {
    if (network === undefined) throw controlError('object-not-found', { object: 'network', id: request.network });
    return networkRemoval(view, network, now);
  }
  if (network !== undefined) throw apiError('network-name-taken', { name: request.network });
  const { network: Name, subnet: Subnet, six } = request;
  const sent = { Name, Labels: { [REQUEST_LABEL]: String(number) }, ...(six && { EnableIPv6: true }) };
  const Spec = acceptNetworkSpec({ ...sent, ...(Subnet !== undefined && fixed(Subnet)) });
  const at = timestamp(view.storeTime);
  const object: Network = {
    ID: newId(random) as NetworkId, // a new id is of the kind that it is made for
    Version: { Index: 0 },
    CreatedAt: at,
    UpdatedAt: at,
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

function fixed(Subnet: string) {
  return { IPAM: { Config: [{ Subnet }] }, Options: { [VXLAN_OPTION]: SMALL_VXLAN_ID } };
}

/** The spec with its networks by id, as the API stores it; refuses networks that are not there. */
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

/** What must still hold when the spec is written, as the API asks for it. */
export function stillFits(spec: ServiceSpec, own?: Service): readonly Precondition[] {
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
        ...(own !== undefined && { exceptId: own.ID }),
      }),
    ),
  ];
}

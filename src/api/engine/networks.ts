import { baseError } from '../../base/index.ts';
import { controlError } from '../../control/index.ts';
import { type LocalEngine, localNetworkId } from '../../engine/index.ts';
import { acceptNetworkSpec, modelError, type NetworkSpec } from '../../model/index.ts';
import { apiError } from '../errors.ts';
import { anyValue, type Filters, hasAllLabels, matchesNamePattern, parseFilters } from '../http/filters.ts';
import type { LocalNetworkRequest } from '../ports.ts';
import { type ApiNetwork, syntheticNetwork } from '../swarm/networks/synthetic-network.ts';
import { joinedNetworks, type ListedContainer } from './joined-networks.ts';

/** The predefined networks: a link to the host, the host's own network stack, and loopback only. */
const predefinedNetworks = [
  { Name: 'bridge', Driver: 'bridge' },
  { Name: 'host', Driver: 'host' },
  { Name: 'none', Driver: 'null' },
] as const;

/** The network drivers built into Docker. For any other driver, Docker reports that the plugin was not found. */
const knownDrivers = new Set(['', 'default', 'bridge', 'host', 'null', 'none', 'macvlan', 'ipvlan', 'overlay']);

export interface LocalNetworkPorts {
  readonly engine: LocalEngine;
  readonly configNetworks: ConfigNetworkStore;
}

/**
 * Handles a network request for the embedded engine. It exposes the predefined networks, config-only networks, and the
 * swarm networks that local containers are attached to. Tasks that name no network are on `bridge`. Users can create
 * only config-only networks.
 */
export async function handleLocalNetworkRequest(
  { engine, configNetworks }: LocalNetworkPorts,
  request: LocalNetworkRequest,
): Promise<unknown> {
  const [, , name = '', ...extraSegments] = request.path.split('/').map(decodeURIComponent);
  const query = new URLSearchParams(request.query.slice(1));
  if (extraSegments.length > 0)
    throw baseError('not-implemented', { what: `manually ${extraSegments[0]}ing containers (docker network)` });
  if (request.method === 'POST')
    return name === 'prune' ? { NetworksDeleted: null } : await create(configNetworks, request);
  // The summaries are in Engine API format.
  const running = (await engine.listContainerSummaries({ all: false, filters: {} })) as readonly ListedContainer[];
  const joined = joinedNetworks(running);
  const swarmNetworks = joined.filter(({ Name }) => !predefinedNetworks.some((predefined) => predefined.Name === Name));
  const all = [...predefinedNetworks.map(describe), ...configNetworks.all.map(describeConfig), ...swarmNetworks];
  if (name === '') return applyFilters(all, parseFilters(query));
  const network = find(all, name);
  if (network === undefined) throw controlError('object-not-found', { object: 'network', id: name });
  if (request.method === 'DELETE') {
    if (swarmNetworks.includes(network)) throw apiError('worker-not-manager');
    if (!network.ConfigOnly) throw apiError('network-predefined', { name: network.Name });
    return await configNetworks.change((networks) => networks.filter(({ Spec }) => Spec.Name !== network.Name));
  }
  return { ...network, Containers: joined.find(({ Id }) => Id === network.Id)?.Containers ?? {} };
}

async function create(configNetworks: ConfigNetworkStore, { body = '{}' }: LocalNetworkRequest): Promise<object> {
  const spec = JSON.parse(body) as NetworkSpec; // The API has already validated this body.
  const { ConfigOnly, Driver = '', Name = '' } = spec;
  if (ConfigOnly === true) {
    if (predefinedNetworks.some((existing) => existing.Name === Name))
      throw apiError('network-name-taken', { name: Name });
    await addConfigNetwork(configNetworks, spec, new Date().toISOString());
    return { Id: localNetworkId(Name), Warning: '' };
  }
  if (!knownDrivers.has(Driver)) throw modelError('network-driver-unknown', { name: Driver });
  const what = `creating local networks (docker network create --driver ${Driver || 'bridge'})`;
  throw baseError('not-implemented', { what });
}

function describe({ Name, Driver }: (typeof predefinedNetworks)[number]) {
  const Id = localNetworkId(Name);
  return syntheticNetwork({ Name, Id, Scope: 'local', Driver, ipamDriver: 'default', Options: {}, Labels: {} });
}

function describeConfig({ Created, Spec }: ConfigNetwork): ApiNetwork {
  const { EnableIPv6 = false, IPAM, Labels = {}, Name = '', Options = {} } = Spec;
  const base = syntheticNetwork({
    ...{ Name, Id: localNetworkId(Name), Scope: 'local', Driver: 'null', ipamDriver: 'default' },
    ...{ Options, Labels },
  });
  return { ...base, Created, EnableIPv6, IPAM: { ...base.IPAM, Config: IPAM?.Config ?? [] }, ConfigOnly: true };
}

function applyFilters(all: readonly ApiNetwork[], filters: Filters): readonly ApiNetwork[] {
  return all.filter(
    ({ Name, Id, Driver, Scope, Labels, ConfigOnly }) =>
      anyValue(filters, 'name', (value) => matchesNamePattern(Name, value)) &&
      anyValue(filters, 'id', (value) => Id.includes(value)) &&
      anyValue(filters, 'driver', (value) => Driver === value) &&
      anyValue(filters, 'scope', (value) => Scope === value) &&
      anyValue(filters, 'type', (value) => value === (ConfigOnly || Scope === 'swarm' ? 'custom' : 'builtin')) &&
      anyValue(filters, 'dangling', (value) => ['0', 'false'].includes(value)) &&
      hasAllLabels(filters.get('label'), Labels),
  );
}

/** Finds a network by exact name or ID, and otherwise by ID prefix. */
function find(all: readonly ApiNetwork[], nameOrId: string): ApiNetwork | undefined {
  const exact = all.find(({ Name, Id }) => Name === nameOrId || Id === nameOrId);
  return exact ?? (/^[0-9a-f]{4,}$/.test(nameOrId) ? all.find(({ Id }) => Id.startsWith(nameOrId)) : undefined);
}

/** A config-only network, which supplies this node's settings to node-local networks. */
export interface ConfigNetwork {
  readonly Created: string;
  readonly Spec: NetworkSpec;
}

export interface ConfigNetworkStore {
  readonly all: readonly ConfigNetwork[];
  /** Persists the result of `update` as the new list. Changes are serialized. Rejects if `update` throws. */
  change(update: (networks: readonly ConfigNetwork[]) => readonly ConfigNetwork[]): Promise<void>;
}

/** Adds a config-only network. Fields other than driver settings are rejected with Docker's messages. */
async function addConfigNetwork(store: ConfigNetworkStore, spec: NetworkSpec, Created: string): Promise<void> {
  const { Attachable, ConfigFrom, Ingress, Internal, Name, Scope = '' } = spec;
  if (Ingress === true || Internal === true || Attachable === true || Scope !== '')
    throw modelError('network-config-operator');
  if (ConfigFrom?.Network !== undefined) throw modelError('network-config-chain');
  const Spec = acceptNetworkSpec({ ...spec, Driver: 'null' });
  await store.change((all) => {
    if (all.some((existing) => existing.Spec.Name === Name)) throw apiError('network-name-taken', { name: Name ?? '' });
    return [...all, { Created, Spec }];
  });
}

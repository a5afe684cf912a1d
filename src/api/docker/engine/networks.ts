import { RucheError } from '../../../base/index.ts';
import { controlError } from '../../../control/index.ts';
import { type LocalEngine, localNetworkId } from '../../../engine/index.ts';
import {
  acceptNetworkSpec,
  decodeJson,
  MTU_OPTION,
  modelError,
  type NetworkSpec,
  networkConnectSchema,
} from '../../../model/index.ts';
import type { LocalNetworkRequest } from '../../engine-routes.ts';
import { apiError } from '../../errors.ts';
import { anyValue, type Filters, hasAllLabels, matchesNamePattern, parseFilters } from '../../http/filters.ts';
import { matchesLabelFilters, pruneCutoff } from '../swarm/networks/remove.ts';
import { type ApiNetwork, syntheticNetwork } from '../swarm/networks/synthetic-network.ts';
import { joinedNetworks, type ListedContainer } from './joined-networks.ts';

/** The predefined networks besides the default bridge: the host's own network stack, and loopback only. */
const predefinedNetworks = [
  { Name: 'host', Driver: 'host' },
  { Name: 'none', Driver: 'null' },
] as const;

/** The network drivers built into Docker. For any other driver, Docker reports that the plugin was not found. */
const knownDrivers = new Set(['', 'default', 'bridge', 'host', 'null', 'none', 'macvlan', 'ipvlan', 'overlay']);

/** Bridge options that are accepted with these values, which describe what every bridge does. */
const defaultOptions: Readonly<Record<string, string>> = {
  'com.docker.network.bridge.enable_icc': 'true',
  'com.docker.network.bridge.enable_ip_masquerade': 'true',
  'com.docker.network.enable_ipv4': 'true',
};

/** A local bridge network. */
export interface BridgeNetwork extends ConfigNetwork {
  readonly Id: string;
  /** The allocated subnets and their gateways. */
  readonly pools: NonNullable<NonNullable<NetworkSpec['IPAM']>['Config']>;
  readonly mtu: number;
}

export interface BridgeNetworkStore {
  /** Includes the default bridge. */
  readonly all: readonly BridgeNetwork[];
  /** Creates a network and returns its ID. Rejects if its name or subnet is in use. */
  add(spec: NetworkSpec, created: string): Promise<string>;
  /** Rejects with `local-network-in-use` if a container is running on the network. */
  remove(network: BridgeNetwork): Promise<void>;
}

export interface NetworkStores {
  readonly configNetworks: ConfigNetworkStore;
  readonly bridges: BridgeNetworkStore;
}

const isPredefined = (name = '') => ['bridge', 'host', 'none'].includes(name);

/**
 * Handles a network request for the embedded engine. It exposes the predefined networks, local bridges, config-only
 * networks, and the swarm networks that local containers are attached to. Tasks that name no network are shown on `bridge`.
 */
export async function handleLocalNetworkRequest(
  engine: LocalEngine,
  stores: NetworkStores,
  request: LocalNetworkRequest,
): Promise<unknown> {
  const { bridges, configNetworks } = stores;
  const [, , name = '', action] = request.path.split('/').map(decodeURIComponent);
  const filters = parseFilters(new URLSearchParams(request.query.slice(1)));
  const local = [
    ...bridges.all.map(describeBridge),
    ...predefinedNetworks.map(describe),
    ...configNetworks.all.map(describeConfig),
  ];
  if (action !== undefined) {
    const { Container = '', EndpointConfig = {} } = decodeJson(networkConnectSchema, request.body ?? '{}');
    const [id, network] = [engine.findContainer(Container), find(local, name)?.Name ?? name];
    return await (action === 'connect'
      ? engine.connectNetwork(id, network, EndpointConfig)
      : engine.disconnectNetwork(id, network));
  }
  if (request.method === 'POST' && name !== 'prune') return await create(stores, local, request);
  // The summaries are in Engine API format.
  const running = (await engine.listContainerSummaries({ all: false, filters: {} })) as readonly ListedContainer[];
  if (request.method === 'POST') return await prune(bridges, filters, running);
  const joined = joinedNetworks(running.filter(({ State }) => State !== 'restarting'));
  const swarmNetworks = joined.filter(({ Id }) => !local.some((network) => network.Id === Id));
  const all = [...local, ...swarmNetworks];
  if (name === '') return applyFilters(all, filters, new Set(joined.map(({ Id }) => Id)));
  const network = find(all, name);
  if (network === undefined) throw controlError('object-not-found', { object: 'network', id: name });
  if (request.method === 'GET')
    return { ...network, Containers: joined.find(({ Id }) => Id === network.Id)?.Containers ?? {} };
  if (swarmNetworks.includes(network)) throw apiError('worker-not-manager');
  if (isPredefined(network.Name)) throw apiError('network-predefined', { name: network.Name });
  const bridge = bridges.all.find(({ Id }) => Id === network.Id);
  if (bridge !== undefined) return await bridges.remove(bridge);
  return await configNetworks.change((networks) => networks.filter(({ Spec }) => Spec.Name !== network.Name));
}

async function create(
  { bridges, configNetworks }: NetworkStores,
  existing: readonly ApiNetwork[],
  { body = '{}' }: LocalNetworkRequest,
): Promise<object> {
  const spec = JSON.parse(body) as NetworkSpec; // The API has already validated this body.
  const { ConfigOnly, Name: name = '' } = spec;
  if (isPredefined(name) || name === 'default') throw controlError('network-name-reserved', { name });
  if (existing.some(({ Name }) => Name === name)) throw controlError('network-name-taken', { name });
  const created = new Date().toISOString();
  if (ConfigOnly !== true) return { Id: await bridges.add(acceptBridgeSpec(spec), created), Warning: '' };
  await addConfigNetwork(configNetworks, spec, created);
  return { Id: localNetworkId(name), Warning: '' };
}

/** Validates the spec of a local network, and rejects the settings that would have no effect. */
function acceptBridgeSpec(spec: NetworkSpec): NetworkSpec {
  const { ConfigFrom, Driver = '', EnableIPv4, IPAM, Name = '', Options = {} } = spec;
  if (!knownDrivers.has(Driver)) throw modelError('network-driver-unknown', { name: Driver });
  if (!/^\w[\w.-]*$/.test(Name)) throw modelError('network-name-invalid', { name: Name });
  const options = Object.entries(Options).filter(([name, value]) => defaultOptions[name] !== value);
  const flag = [
    !['', 'default', 'bridge'].includes(Driver) && `--driver ${Driver}`,
    ConfigFrom?.Network && '--config-from',
    EnableIPv4 === false && '--ipv4=false',
    Object.keys(IPAM?.Options ?? {}).length > 0 && '--ipam-opt',
    ...options.map(([name]) => name !== MTU_OPTION && `--opt ${name}`),
  ].find(Boolean);
  if (flag) throw apiError('embedded-engine-unsupported', { what: `creating a local network with ${flag}` });
  // The stricter rules for the names of swarm networks do not apply.
  return {
    ...acceptNetworkSpec({ ...spec, Name: 'local', Driver: 'bridge', Options: Object.fromEntries(options) }),
    Name,
  };
}

async function prune(
  bridges: BridgeNetworkStore,
  filters: Filters,
  running: readonly ListedContainer[],
): Promise<object> {
  // A restarting container has no endpoint, but it could never start again without its network.
  const needed = new Set(running.flatMap(({ NetworkSettings }) => Object.keys(NetworkSettings.Networks)));
  const before = pruneCutoff(filters, Date.now());
  const NetworksDeleted: string[] = [];
  for (const network of bridges.all) {
    const { Name = '' } = network.Spec;
    if (isPredefined(Name) || !matchesLabelFilters(filters, network) || Date.parse(network.Created) >= before) continue;
    if (needed.has(Name)) continue;
    try {
      await bridges.remove(network);
      NetworksDeleted.push(Name);
    } catch (error) {
      if (!(error instanceof RucheError && error.code === 'local-network-in-use')) throw error;
    }
  }
  return { NetworksDeleted };
}

function describeBridge({ Id, Created, Spec, pools }: BridgeNetwork): ApiNetwork {
  const { Attachable = false, Internal = false, Labels = {}, Name = '', Options = {} } = Spec;
  const base = syntheticNetwork({ Name, Id, Scope: 'local', Driver: 'bridge', ipamDriver: 'default', Options, Labels });
  return {
    ...base,
    Created,
    Attachable,
    Internal,
    EnableIPv6: pools.length > 1,
    IPAM: { ...base.IPAM, Config: pools },
  };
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

function applyFilters(all: readonly ApiNetwork[], filters: Filters, inUse: ReadonlySet<string>): readonly ApiNetwork[] {
  return all.filter(
    ({ Name, Id, Driver, Scope, Labels }) =>
      anyValue(filters, 'name', (value) => matchesNamePattern(Name, value)) &&
      anyValue(filters, 'id', (value) => Id.includes(value)) &&
      anyValue(filters, 'driver', (value) => Driver === value) &&
      anyValue(filters, 'scope', (value) => Scope === value) &&
      anyValue(filters, 'type', (value) => value === (isPredefined(Name) ? 'builtin' : 'custom')) &&
      anyValue(
        filters,
        'dangling',
        (value) => ['0', 'false'].includes(value) === (isPredefined(Name) || inUse.has(Id)),
      ) &&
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
    if (all.some((existing) => existing.Spec.Name === Name))
      throw controlError('network-name-taken', { name: Name ?? '' });
    return [...all, { Created, Spec }];
  });
}

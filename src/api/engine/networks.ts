import { createHash } from 'node:crypto';
import { baseError } from '../../base/index.ts';
import { controlError } from '../../control/index.ts';
import type { LocalEngine } from '../../engine/index.ts';
import { acceptNetworkSpec, LOCAL_BRIDGE_ID, modelError, type NetworkSpec } from '../../model/index.ts';
import { apiError } from '../errors.ts';
import { anyValue, type Filters, labelsMatch, parseFilters } from '../http/filters.ts';
import type { NetworkQuestion } from '../ports.ts';
import { givenNetwork, type ShownNetwork } from '../swarm/networks/attached-network.ts';
import { joinedNetworks, type ListedContainer } from './joined-networks.ts';

/** What containers can be connected to without networks between them: a link to the machine, the machine's own, and a loopback of their own. */
const builtIn = [
  { Name: 'bridge', Driver: 'bridge' },
  { Name: 'host', Driver: 'host' },
  { Name: 'none', Driver: 'null' },
] as const;

/** Drivers of networks of one machine that Docker knows; of others it says that there is no such plugin. */
const knownDrivers = new Set(['', 'default', 'bridge', 'host', 'null', 'none', 'macvlan', 'ipvlan', 'overlay']);

export interface LocalNetworkPorts {
  readonly engine: LocalEngine;
  readonly configNetworks: ConfigNetworkStore;
}

/**
 * Answers for the networks of the daemon's own engine: those of the swarm as long as containers here are in them. On `bridge` are the
 * tasks that name none. Those that people make have settings alone.
 */
export async function askLocalNetworks(
  { engine, configNetworks }: LocalNetworkPorts,
  question: NetworkQuestion,
): Promise<unknown> {
  const [, , name = '', ...more] = question.path.split('/').map(decodeURIComponent);
  const query = new URLSearchParams(question.query.slice(1));
  if (more.length > 0) throw baseError('not-built-yet', { what: `${more[0]}ing containers by hand (docker network)` });
  if (question.method === 'POST')
    return name === 'prune' ? { NetworksDeleted: null } : await create(configNetworks, question);
  // Summaries have the Engine API's shape.
  const running = (await engine.listContainerSummaries({ all: false, filters: {} })) as readonly ListedContainer[];
  const joined = joinedNetworks(running);
  const ofSwarm = joined.filter(({ Id }) => Id !== LOCAL_BRIDGE_ID);
  const all = [...builtIn.map(describe), ...configNetworks.all.map(describeConfig), ...ofSwarm];
  if (name === '') return listed(all, parseFilters(query));
  const network = find(all, name);
  if (network === undefined) throw controlError('object-not-found', { object: 'network', id: name });
  if (question.method === 'DELETE') {
    if (ofSwarm.includes(network)) throw apiError('worker-not-manager');
    if (!network.ConfigOnly) throw apiError('network-predefined', { name: network.Name });
    return await configNetworks.change((networks) => networks.filter(({ Spec }) => Spec.Name !== network.Name));
  }
  if (network.Id === LOCAL_BRIDGE_ID)
    return { ...network, Containers: joined.find(({ Id }) => Id === LOCAL_BRIDGE_ID)?.Containers ?? {} };
  return network.Scope === 'swarm' || network.ConfigOnly
    ? network
    : { ...network, Containers: connected(running, network.Name) };
}

async function create(configNetworks: ConfigNetworkStore, { body = '{}' }: NetworkQuestion): Promise<object> {
  const sent = JSON.parse(body) as NetworkSpec; // written by the API
  const { ConfigOnly, Driver = '', Name = '' } = sent;
  if (ConfigOnly === true) {
    if (builtIn.some((one) => one.Name === Name)) throw apiError('network-name-taken', { name: Name });
    await addConfigNetwork(configNetworks, sent, new Date().toISOString());
    return { Id: idOf(Name), Warning: '' };
  }
  if (!knownDrivers.has(Driver)) throw modelError('network-driver-unknown', { name: Driver });
  const what = `creating networks of one machine (docker network create --driver ${Driver || 'bridge'})`;
  throw baseError('not-built-yet', { what });
}

function describe({ Name, Driver }: (typeof builtIn)[number]) {
  return givenNetwork({ Name, Id: idOf(Name), Scope: 'local', Driver, ipamDriver: 'default', Options: {}, Labels: {} });
}

function describeConfig({ Created, Spec }: ConfigNetwork): ShownNetwork {
  const { EnableIPv6 = false, IPAM, Labels = {}, Name = '', Options = {} } = Spec;
  const given = givenNetwork({
    ...{ Name, Id: idOf(Name), Scope: 'local', Driver: 'null', ipamDriver: 'default' },
    ...{ Options, Labels },
  });
  return { ...given, Created, EnableIPv6, IPAM: { ...given.IPAM, Config: IPAM?.Config ?? [] }, ConfigOnly: true };
}

function idOf(name: string): string {
  if (name === 'bridge') return LOCAL_BRIDGE_ID;
  return createHash('sha256').update(`ruche network ${name}`).digest('hex');
}

function listed(all: readonly ShownNetwork[], filters: Filters): readonly ShownNetwork[] {
  return all.filter(
    ({ Name, Id, Driver, Scope, Labels, ConfigOnly }) =>
      anyValue(filters, 'name', (value) => Name.includes(value)) &&
      anyValue(filters, 'id', (value) => Id.includes(value)) &&
      anyValue(filters, 'driver', (value) => Driver === value) &&
      anyValue(filters, 'scope', (value) => Scope === value) &&
      anyValue(filters, 'type', (value) => value === (ConfigOnly || Scope === 'swarm' ? 'custom' : 'builtin')) &&
      anyValue(filters, 'dangling', (value) => ['0', 'false'].includes(value)) &&
      labelsMatch(filters, 'label', Labels),
  );
}

/** By name, id or the beginning of an id, in this order. */
function find(all: readonly ShownNetwork[], text: string): ShownNetwork | undefined {
  const exact = all.find(({ Name, Id }) => Name === text || Id === text);
  return exact ?? (/^[0-9a-f]{4,}$/.test(text) ? all.find(({ Id }) => Id.startsWith(text)) : undefined);
}

/** Running containers on `host` or `none`: whoever is in no other network and does not ask for the machine's has its own loopback. */
function connected(running: readonly ListedContainer[], network: string): Readonly<Record<string, object>> {
  const addresses = { EndpointID: '', MacAddress: '', IPv4Address: '', IPv6Address: '' };
  const isThere = ({ HostConfig, NetworkSettings }: ListedContainer) =>
    network === 'host'
      ? HostConfig.NetworkMode === 'host'
      : HostConfig.NetworkMode !== 'host' && Object.keys(NetworkSettings.Networks).length === 0;
  return Object.fromEntries(
    running.filter(isThere).map(({ Id, Names }) => [Id, { Name: Names[0]?.slice(1) ?? '', ...addresses }]),
  );
}

/** A network of settings alone, from which those take them that each node has for itself. */
export interface ConfigNetwork {
  readonly Created: string;
  readonly Spec: NetworkSpec;
}

export interface ConfigNetworkStore {
  readonly all: readonly ConfigNetwork[];
  /** Makes them what `update` gives, durably, one change after the other; rejects with what that throws. */
  change(update: (networks: readonly ConfigNetwork[]) => readonly ConfigNetwork[]): Promise<void>;
}

/** Refuses, in Docker's words, what is no setting of a driver. */
async function addConfigNetwork(store: ConfigNetworkStore, sent: NetworkSpec, Created: string): Promise<void> {
  const { Attachable, ConfigFrom, Ingress, Internal, Name, Scope = '' } = sent;
  if (Ingress === true || Internal === true || Attachable === true || Scope !== '')
    throw modelError('network-config-operator');
  if (ConfigFrom?.Network !== undefined) throw modelError('network-config-chain');
  const Spec = acceptNetworkSpec({ ...sent, Driver: 'null' });
  await store.change((all) => {
    if (all.some((one) => one.Spec.Name === Name)) throw apiError('network-name-taken', { name: Name ?? '' });
    return [...all, { Created, Spec }];
  });
}

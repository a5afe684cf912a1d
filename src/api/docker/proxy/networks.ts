import { RucheError } from '../../../base/index.ts';
import {
  type EngineConnection,
  type FieldRule,
  getField,
  isZero,
  parseExact,
  rejectUnsupportedFields,
} from '../../../engine/docker/index.ts';
import { encodeJson } from '../../../model/index.ts';
import type { LocalNetworkRequest } from '../../engine-routes.ts';
import { apiError } from '../../errors.ts';
import { isContainerCreate, parseDocument } from './body-rules.ts';
import type { ClusterNetworkIds } from './cluster-network-ids.ts';
import type { Translation } from './translation.ts';

/** Timeout for changing a network, in milliseconds. A driver can take many seconds on a busy host. */
const TIMEOUT_MS = 60_000;

/** Timeout for reads, in milliseconds. Reads are fast, so an engine that takes this long is unresponsive. */
const READ_TIMEOUT_MS = 10_000;

/** Fields of `POST /networks/create` that need a newer engine, from the Engine API version history. */
const createFields: readonly FieldRule[] = [{ path: 'EnableIPv4', minApiMinor: 48, values: [false] }];

/** Forwards a request for local networks to the Docker Engine, using the newest API version that both sides support. */
export async function forwardNetworkRequest(
  connection: EngineConnection,
  request: LocalNetworkRequest,
  networkIds: ClusterNetworkIds,
  nameServerFor?: NameServerFor,
): Promise<unknown> {
  const { method, query, body, signal } = request;
  let { path } = request;
  let parsed: unknown = body === undefined ? undefined : parseExact(body);
  if (path === '/networks/create') {
    const { negotiated } = await connection.versions(signal);
    rejectUnsupportedFields(parsed, createFields, negotiated);
    // Before API 1.44, an engine accepts a name that is in use unless this field is set. Newer clients omit it.
    parsed = { ...(parsed as object), CheckDuplicate: true };
  }
  const connectedNetwork = /^\/networks\/([^/]+)\/connect$/.exec(path)?.[1];
  if (connectedNetwork !== undefined) {
    // Inspect the container first, because Docker reports container errors before network errors.
    const container = encodeURIComponent(String(getField(parsed, 'Container') ?? ''));
    const inspect = {
      method: 'GET',
      path: `/containers/${container}/json`,
      timeoutMs: READ_TIMEOUT_MS,
      signal,
    } as const;
    const inspected = await connection.call(inspect);
    const network = decodeURIComponent(connectedNetwork);
    const name = (await nameServerFor?.([network]))?.names.get(network);
    if (name !== undefined) rejectSecondEndpoint(inspected, name);
    const previous = name === undefined ? undefined : endpointOf(inspected, name);
    if (name !== undefined && previous !== undefined)
      return await replaceEndpoint(connection, name, { request: parsed, previous }, signal);
    // The engine does not look up the network of a stopped container, so it would store an ID that it cannot use.
    if (name !== undefined) path = `/networks/${encodeURIComponent(name)}/connect`;
  }
  const payload = parsed === undefined ? {} : { body: parsed };
  const timeoutMs = method === 'GET' ? READ_TIMEOUT_MS : TIMEOUT_MS;
  const send = (target: string) =>
    connection.call({ method, path: `${target}${query}`, ...payload, timeoutMs, signal });
  try {
    return await send(path);
  } catch (error) {
    const [, network, action = ''] = /^\/networks\/([^/]+)(\/(?:dis)?connect)?$/.exec(path) ?? [];
    if (network === undefined || method === 'DELETE' || !isMissingNetwork(error, network)) throw error;
    // The client may have used the ID of a cluster network, which the engine does not know.
    const [engineId, ...others] = await networkIds.toEngineIds([network], signal);
    if (engineId === undefined || others.length > 0) throw error;
    return await send(`/networks/${engineId}${action}`);
  }
}

function endpointOf(container: unknown, network: string): unknown {
  return getField(getField(getField(container, 'NetworkSettings'), 'Networks'), network);
}

/**
 * Replaces the endpoint settings of a stopped container, as Docker does on a swarm network. The engine treats the network
 * as a local one, so it would ignore a second `connect`. If it rejects the new settings, the previous ones are restored.
 */
async function replaceEndpoint(
  connection: EngineConnection,
  network: string,
  { request, previous }: { readonly request: unknown; readonly previous: unknown },
  signal: AbortSignal,
): Promise<void> {
  signal.throwIfAborted();
  const Container = getField(request, 'Container');
  // The calls continue if the client disconnects, so that the container does not lose its network.
  const post = (action: string, body: unknown) =>
    connection.call({
      method: 'POST',
      path: `/networks/${encodeURIComponent(network)}/${action}`,
      body,
      timeoutMs: TIMEOUT_MS,
      signal: new AbortController().signal,
    });
  await post('disconnect', { Container });
  try {
    await post('connect', request);
  } catch (error) {
    await post('connect', { Container, EndpointConfig: previous });
    throw error;
  }
}

/** The engine would report a name conflict with status 403, because it treats the network as a local one. */
function rejectSecondEndpoint(container: unknown, network: string): void {
  if (isZero(getField(endpointOf(container, network), 'EndpointID'))) return;
  throw apiError('container-already-attached', { name: String(getField(container, 'Name')).slice(1), network });
}

/** The status of this error depends on the endpoint and on the engine's version, but the message does not. */
function isMissingNetwork(error: unknown, network: string): boolean {
  return error instanceof RucheError && error.message.includes(`network ${network} not found`);
}

/** The DNS server for containers on cluster networks. */
export interface NetworkDnsConfig {
  readonly nameServer: string;
  /** The name of each of those networks, by the name, ID or ID prefix that the client used. */
  readonly names: ReadonlyMap<string, string>;
}

/** Creates the cluster networks among `networks` in the engine. Resolves with `undefined` if there are none. */
export type NameServerFor = (networks: readonly string[]) => Promise<NetworkDnsConfig | undefined>;

/** Network modes that do not name a user-defined network. */
const BUILT_IN_MODES = new Set(['', 'default', 'bridge', 'host', 'none']);

/**
 * Adds the embedded DNS server to a standalone container on a cluster network, so that it resolves service names.
 * It also replaces the IDs of cluster networks with their names, because the engine knows only the names.
 */
export async function withClusterDns(
  translation: Translation,
  body: Buffer,
  nameServerFor?: NameServerFor,
): Promise<Buffer> {
  const document = isContainerCreate(translation) && nameServerFor !== undefined ? parseDocument(body) : undefined;
  if (document === undefined) return body;
  const hostConfig = getField(document, 'HostConfig');
  const endpoints = getField(getField(document, 'NetworkingConfig'), 'EndpointsConfig');
  const named = [String(getField(hostConfig, 'NetworkMode') ?? ''), ...Object.keys(endpoints ?? {})];
  const networks = [...new Set(named)].filter((name) => !BUILT_IN_MODES.has(name) && !name.startsWith('container:'));
  const dnsConfig = networks.length === 0 ? undefined : await nameServerFor?.(networks);
  if (dnsConfig === undefined) return body;
  const { nameServer, names } = dnsConfig;
  const requestedDns = getField(hostConfig, 'Dns');
  // A value that is not a list is left for the engine to reject.
  if (!isZero(requestedDns) && !Array.isArray(requestedDns)) return body;
  // A client that recreates a container from its inspect output already includes the embedded DNS server.
  const others = Array.isArray(requestedDns) ? requestedDns.filter((server) => server !== nameServer) : [];
  const Dns = [nameServer, ...others];
  // With `ndots` set, the engine's resolver does not forward names without a dot, such as service names.
  const requestedOptions = getField(hostConfig, 'DnsOptions');
  const options = Array.isArray(requestedOptions) && {
    DnsOptions: requestedOptions.filter((option) => !String(option).startsWith('ndots:')),
  };
  const NetworkMode = names.get(named[0] ?? '');
  const EndpointsConfig = Object.fromEntries(
    Object.entries(endpoints ?? {}).map(([network, endpoint]) => [names.get(network) ?? network, endpoint]),
  );
  // Both have members, so they are objects.
  const HostConfig = { ...(hostConfig as object), Dns, ...options, ...(NetworkMode !== undefined && { NetworkMode }) };
  return Buffer.from(encodeJson({ ...(document as object), HostConfig, NetworkingConfig: { EndpointsConfig } }));
}

import {
  type EngineConnection,
  type FieldRule,
  getField,
  isZero,
  parseExact,
  rejectUnsupportedFields,
} from '../../engine/docker/index.ts';
import { encodeJson, hasNameServerInSubnets } from '../../model/index.ts';
import type { LocalNetworkRequest } from '../ports.ts';
import { isContainerCreate, parseDocument } from './body-rules.ts';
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
  nameServerFor?: NameServerFor,
): Promise<unknown> {
  const { method, path, query, body, signal } = request;
  const parsed: unknown = body === undefined ? undefined : parseExact(body);
  if (path === '/networks/create') {
    const { negotiated } = await connection.versions(signal);
    rejectUnsupportedFields(parsed, createFields, negotiated);
  }
  const connectedNetwork = /^\/networks\/([^/]+)\/connect$/.exec(path)?.[1];
  if (connectedNetwork !== undefined) {
    // Inspect the container first, because Docker reports container errors before network errors.
    const container = encodeURIComponent(String(getField(parsed, 'Container') ?? ''));
    await connection.call({ method: 'GET', path: `/containers/${container}/json`, timeoutMs: READ_TIMEOUT_MS, signal });
    await nameServerFor?.([decodeURIComponent(connectedNetwork)]);
  }
  const payload = parsed === undefined ? {} : { body: parsed };
  const timeoutMs = method === 'GET' ? READ_TIMEOUT_MS : TIMEOUT_MS;
  return await connection.call({ method, path: `${path}${query}`, ...payload, timeoutMs, signal });
}

/** The DNS server for containers on cluster networks, and the subnets of those networks. */
export interface NetworkDnsConfig {
  readonly nameServer: string;
  readonly subnets: readonly string[];
}

/** Creates the cluster networks among `networks` in the engine. Resolves with `undefined` if there are none. */
export type NameServerFor = (networks: readonly string[]) => Promise<NetworkDnsConfig | undefined>;

/** Network modes that do not name a user-defined network. */
const BUILT_IN_MODES = new Set(['', 'default', 'bridge', 'host', 'none']);

/** Adds the embedded DNS server to a standalone container on a cluster network, so that it resolves service names. */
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
  const { nameServer, subnets } = dnsConfig;
  const requestedDns = getField(hostConfig, 'Dns');
  // A value that is not a list is left for the engine to reject.
  if (!isZero(requestedDns) && !Array.isArray(requestedDns)) return body;
  // A client that recreates a container from its inspect output already includes the embedded DNS server.
  const others = Array.isArray(requestedDns) ? requestedDns.filter((server) => server !== nameServer) : [];
  const Dns = hasNameServerInSubnets(others.map(String), subnets) ? others : [nameServer, ...others];
  // Both have members, so they are objects.
  return Buffer.from(encodeJson({ ...(document as object), HostConfig: { ...(hostConfig as object), Dns } }));
}

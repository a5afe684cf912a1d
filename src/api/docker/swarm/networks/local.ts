import { baseError, RucheError } from '../../../../base/index.ts';
import { controlError } from '../../../../control/index.ts';
import { NETWORK_OPTION } from '../../../../engine/docker/index.ts';
import { COMMAND, encodeJson } from '../../../../model/index.ts';
import type { Exchange } from '../../../http/exchange.ts';
import type { ApiPorts } from '../../../ports.ts';
import type { ApiObject } from '../representation.ts';

/** A request to the network API of the local engine. */
interface LocalNetworkRequest {
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** Path below `/networks`. Defaults to `/create`. */
  readonly path?: string;
  readonly query?: string;
  readonly body?: unknown;
  /** The client's raw JSON, which is sent instead of `body`. */
  readonly text?: string;
}

/** Returns the path of one network. Rejects `.` and `..`, which would traverse the path. */
export function localPath(id: string): string {
  if (id === '.' || id === '..') throw controlError('object-not-found', { object: 'network', id });
  return `/${encodeURIComponent(id)}`;
}

/** Sends a request to the local engine and passes its errors through. Throws if it has no local networks. */
export async function callLocalEngine(
  ports: ApiPorts,
  exchange: Exchange,
  request: LocalNetworkRequest,
): Promise<unknown> {
  const { method, path = '/create', query = '', body } = request;
  const { apiMinor, signal } = exchange;
  if (ports.engine?.requestNetworks === undefined)
    throw baseError('not-implemented', { what: `managing local networks (${COMMAND.dockerNetwork})` });
  const text = request.text ?? (body === undefined ? undefined : encodeJson(body));
  return await ports.engine.requestNetworks({ method, path: `/networks${path}`, query, body: text, apiMinor, signal });
}

/**
 * Returns the local engine's network with this name or ID, if any.
 *
 * On a manager, the engine's copies of swarm networks are ignored. The store is authoritative, and the engine may keep
 * a copy briefly after removal.
 */
export async function findLocal(ports: ApiPorts, exchange: Exchange, id: string): Promise<ApiObject | undefined> {
  if (ports.engine?.requestNetworks === undefined) return undefined;
  try {
    // The cast follows the Engine API format.
    const network = (await callLocalEngine(ports, exchange, { method: 'GET', path: localPath(id) })) as ApiObject;
    return isServedFromStore(ports, network) ? undefined : asSwarmNetwork(network);
  } catch (error) {
    if (error instanceof RucheError && error.kind === 'notFound') return undefined;
    throw error;
  }
}

/** Lists the local engine's networks that match the filters. On a manager, swarm networks are omitted. */
export async function listLocal(ports: ApiPorts, exchange: Exchange): Promise<readonly ApiObject[]> {
  if (ports.engine?.requestNetworks === undefined) return [];
  const filters = exchange.query.get('filters');
  const query = filters === null ? '' : `?${new URLSearchParams({ filters })}`;
  // The cast follows the Engine API format.
  const listed = ((await callLocalEngine(ports, exchange, { method: 'GET', path: '', query })) ??
    []) as readonly ApiObject[];
  return listed.filter((network) => !isServedFromStore(ports, network)).map(asSwarmNetwork);
}

/** Reports whether this node is a manager and the network is the engine's copy of a swarm network. */
function isServedFromStore({ swarm }: ApiPorts, network: ApiObject): boolean {
  return swarm.manager() !== undefined && swarmIdOf(network) !== undefined;
}

/** Returns the ID of the swarm network that a Docker Engine network implements, if there is one. */
function swarmIdOf({ Labels }: ApiObject): string | undefined {
  // The cast follows the Engine API format.
  return (Labels as Readonly<Record<string, string>> | null | undefined)?.[NETWORK_OPTION];
}

/** Presents the engine's copy of a swarm network as the swarm network itself, for nodes that have no store. */
function asSwarmNetwork(network: ApiObject): ApiObject {
  const Id = swarmIdOf(network);
  if (Id === undefined) return network;
  const IPAM = { ...(network.IPAM as object), Driver: 'default', Options: null };
  return { ...network, Id, Scope: 'swarm', Driver: 'overlay', IPAM, Options: {}, Labels: {} };
}

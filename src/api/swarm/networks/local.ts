import { baseError, RucheError } from '../../../base/index.ts';
import { controlError } from '../../../control/index.ts';
import { NETWORK_OPTION } from '../../../engine/docker/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { encodeJson } from '../../http/response.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Shown } from '../representation.ts';

/** What is asked of the networks of this machine's own engine. */
interface Question {
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** Behind `/networks`; that of a creation unless given. */
  readonly path?: string;
  readonly query?: string;
  readonly body?: unknown;
  /** JSON of a client, instead of a body of ours. */
  readonly text?: string;
}

/** The path of one network. Dots alone would lead elsewhere, and no network has such a name. */
export function localPath(id: string): string {
  if (id === '.' || id === '..') throw controlError('object-not-found', { object: 'network', id });
  return `/${encodeURIComponent(id)}`;
}

/** The engine's answer. Its refusals come out as they are; without an engine there is no such network. */
export async function askLocal(ports: ApiPorts, exchange: Exchange, question: Question): Promise<unknown> {
  const { method, path = '/create', query = '', body } = question;
  const { apiMinor, signal } = exchange;
  if (ports.engine?.askNetworks === undefined)
    throw baseError('not-built-yet', { what: 'networks of one machine (docker network)' });
  const text = question.text ?? (body === undefined ? undefined : encodeJson(body));
  return await ports.engine.askNetworks({ method, path: `/networks${path}`, query, body: text, apiMinor, signal });
}

/**
 * A network of this machine's own engine; `undefined` when it has none of this name or id. What it has of the swarm's counts on nodes that are no
 * managers alone: a manager knows them itself, and the engine may keep one a little longer.
 */
export async function findLocal(ports: ApiPorts, exchange: Exchange, id: string): Promise<Shown | undefined> {
  if (ports.engine?.askNetworks === undefined) return undefined;
  try {
    // The Engine API's own shape.
    const network = (await askLocal(ports, exchange, { method: 'GET', path: localPath(id) })) as Shown;
    return isKnownHere(ports, network) ? undefined : asSwarms(network);
  } catch (error) {
    if (error instanceof RucheError && error.kind === 'notFound') return undefined;
    throw error;
  }
}

/** The networks of this machine's own engine that pass the request's filters; where this node is no manager, also those of the swarm that it has. */
export async function listLocal(ports: ApiPorts, exchange: Exchange): Promise<readonly Shown[]> {
  if (ports.engine?.askNetworks === undefined) return [];
  const filters = exchange.query.get('filters');
  const query = filters === null ? '' : `?${new URLSearchParams({ filters })}`;
  // The Engine API's own shape.
  const listed = ((await askLocal(ports, exchange, { method: 'GET', path: '', query })) ?? []) as readonly Shown[];
  return listed.filter((network) => !isKnownHere(ports, network)).map(asSwarms);
}

/** Whether it is the engine's part in a network of the swarm whose manager this node is. */
function isKnownHere({ swarm }: ApiPorts, network: Shown): boolean {
  return swarm.manager() !== undefined && swarmIdOf(network) !== undefined;
}

/** The swarm's network that a Docker Engine has under the same name for the containers of this node; `undefined` of the engine's own. */
function swarmIdOf({ Labels }: Shown): string | undefined {
  // The Engine API's own shape.
  return (Labels as Readonly<Record<string, string>> | null | undefined)?.[NETWORK_OPTION];
}

/** As a node shows it that holds no list of the swarm's networks. */
function asSwarms(network: Shown): Shown {
  const Id = swarmIdOf(network);
  if (Id === undefined) return network;
  return { ...network, Id, Scope: 'swarm', Driver: 'overlay', IPAM: plainIpam(network.IPAM), Options: {}, Labels: {} };
}

function plainIpam(ipam: unknown): object {
  // The Engine API's own shape.
  return { ...(ipam as object), Driver: 'default', Options: null };
}

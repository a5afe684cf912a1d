import {
  type EngineConnection,
  type FieldRule,
  isZero,
  memberOf,
  parseExact,
  refuseNewerFields,
} from '../../engine/docker/index.ts';
import { encodeJson, hasOwnNameServer } from '../../model/index.ts';
import type { NetworkQuestion } from '../ports.ts';
import { isContainerCreate, parseDocument } from './body-rules.ts';
import type { Crossing } from './translation.ts';

/** A driver takes seconds to make or remove a network on a busy machine. */
const TIMEOUT_MS = 60_000;

/** To tell what there is takes it no time; one that is silent for so long hangs. */
const READ_TIMEOUT_MS = 10_000;

/** The body of `POST /networks/create`. From the Engine API's version history. */
const createFields: readonly FieldRule[] = [{ path: 'EnableIPv4', needs: 48, values: [false] }];

/** Asks the Docker Engine about its own networks, in the newest version that both of us speak. */
export async function askNetworks(
  connection: EngineConnection,
  question: NetworkQuestion,
  nameServerFor?: NameServerFor,
): Promise<unknown> {
  const { method, path, query, body, signal } = question;
  const parsed: unknown = body === undefined ? undefined : parseExact(body);
  if (path === '/networks/create') {
    const { spoken } = await connection.versions(signal);
    refuseNewerFields(parsed, createFields, spoken);
  }
  const joined = /^\/networks\/([^/]+)\/connect$/.exec(path)?.[1];
  if (joined !== undefined) {
    // Refuses as Docker does: what is wrong with the container comes before what is wrong with the network.
    const container = encodeURIComponent(String(memberOf(parsed, 'Container') ?? ''));
    await connection.call({ method: 'GET', path: `/containers/${container}/json`, timeoutMs: READ_TIMEOUT_MS, signal });
    await nameServerFor?.([decodeURIComponent(joined)]);
  }
  const sent = parsed === undefined ? {} : { body: parsed };
  const timeoutMs = method === 'GET' ? READ_TIMEOUT_MS : TIMEOUT_MS;
  return await connection.call({ method, path: `${path}${query}`, ...sent, timeoutMs, signal });
}

/** Where containers on networks of the cluster ask for names, and the subnets of these networks. */
export interface NamesOnNetworks {
  readonly nameServer: string;
  readonly subnets: readonly string[];
}

/** Makes the cluster's networks among these known to the engine; nothing where none is. */
export type NameServerFor = (networks: readonly string[]) => Promise<NamesOnNetworks | undefined>;

/** Modes that are no network of their own. */
const MODES = new Set(['', 'default', 'bridge', 'host', 'none']);

/** The options of a container that somebody starts by hand: on a network of the cluster it asks for names as tasks do. */
export async function onNetworks(crossing: Crossing, body: Buffer, nameServerFor?: NameServerFor): Promise<Buffer> {
  const document = isContainerCreate(crossing) && nameServerFor !== undefined ? parseDocument(body) : undefined;
  if (document === undefined) return body;
  const hostConfig = memberOf(document, 'HostConfig');
  const endpoints = memberOf(memberOf(document, 'NetworkingConfig'), 'EndpointsConfig');
  const named = [String(memberOf(hostConfig, 'NetworkMode') ?? ''), ...Object.keys(endpoints ?? {})];
  const networks = [...new Set(named)].filter((name) => !MODES.has(name) && !name.startsWith('container:'));
  const names = networks.length === 0 ? undefined : await nameServerFor?.(networks);
  if (names === undefined) return body;
  const { nameServer, subnets } = names;
  const given = memberOf(hostConfig, 'Dns');
  // What is no list the engine refuses by itself.
  if (!isZero(given) && !Array.isArray(given)) return body;
  // Who makes a container anew as an inspected one was sends ours as well.
  const others = Array.isArray(given) ? given.filter((server) => server !== nameServer) : [];
  const Dns = hasOwnNameServer(others.map(String), subnets) ? others : [nameServer, ...others];
  // Both have members, so that they are objects.
  return Buffer.from(encodeJson({ ...(document as object), HostConfig: { ...(hostConfig as object), Dns } }));
}

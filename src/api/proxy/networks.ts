import {
  type EngineConnection,
  type FieldRule,
  memberOf,
  parseExact,
  refuseNewerFields,
} from '../../engine/docker/index.ts';
import type { NetworkQuestion } from '../ports.ts';
import type { NameServerFor } from './container-dns.ts';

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

/** Looks up names for completions and suggestions. Each lookup is answered by one manager from its own state. */
import { type DaemonAddress, fetchApi, withoutFailover } from '../../../client/index.ts';
import { v1 } from '../../../contract/index.ts';
import type { Node, Service } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';

export const nameKinds = ['service', 'stack', 'node', 'volume'] as const;
export type NameKind = (typeof nameKinds)[number];

const LOOKUP = { timeoutMs: 2_000 };

const lookups: Readonly<Record<NameKind, (daemon: DaemonAddress) => Promise<string[]>>> = {
  async service(daemon) {
    const services = await fetchApi<Service[]>(daemon, '/services', LOOKUP);
    return services.flatMap(({ Spec }) => Spec.Name ?? []);
  },
  async stack(daemon) {
    const stacks = await fetchApi(daemon, v1('GET /stacks'), LOOKUP);
    return stacks.map(({ Name }) => Name);
  },
  async node(daemon) {
    const nodes = await fetchApi<Node[]>(daemon, '/nodes', LOOKUP);
    return nodes.flatMap(({ Description }) => Description?.Hostname ?? []);
  },
  async volume(daemon) {
    const records = await fetchApi(daemon, v1('GET /volume-records'), LOOKUP);
    return records.map(({ Name }) => Name);
  },
};

/** Returns the names of the objects of a kind that the user can see. Rejects after two seconds without a response. */
export async function objectNames(kind: NameKind, options: ConnectionOptions): Promise<string[]> {
  // A shell cannot wait for a failover, and it would hide the notice about it.
  return lookups[kind](withoutFailover(await resolveDaemon(options)));
}

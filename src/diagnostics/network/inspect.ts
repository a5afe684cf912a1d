import { LINK_PREFIX, TUNNEL_OVERHEAD, tunnelNamespace, VXLAN6_OVERHEAD } from '../../network/index.ts';
import { execOutput } from '../../os/index.ts';

/** Runs a program in this process's network namespace and returns its output. Rejects if the program fails. */
export type Run = (command: readonly string[], input?: string) => Promise<string>;

/** The commands take milliseconds. The doctor must finish on a node where one of them hangs. */
const COMMAND_TIMEOUT_MS = 10_000;

export const runOnHost: Run = ([program = '', ...args], input) =>
  execOutput(program, args, { input, timeoutMs: COMMAND_TIMEOUT_MS, processGroup: true });

/** The state of one network on this node, as read from the kernel. */
export interface ObservedNetwork {
  readonly sandbox: string;
  /** The maximum size of a packet between nodes, including encapsulation. */
  readonly maxPacketBytes: number;
  /** The UDP port of the data path. */
  readonly port: number;
  /** This node's data path address. It is unknown for bridges and encrypted networks. */
  readonly localAddress: string | undefined;
  /** The remote addresses in the network, grouped by the address of their node. */
  readonly peers: ReadonlyMap<string, readonly string[]>;
  readonly tasks: readonly string[];
}

/** These types describe the JSON output of `ip -j` and `bridge -j`. */
interface LinkLine {
  readonly ifname: string;
  readonly mtu: number;
  readonly link_netnsid?: number;
  readonly linkinfo?: {
    readonly info_data?: { readonly port?: number; readonly local?: string; readonly local6?: string };
  };
}
interface NamespaceLine {
  readonly nsid: number;
  readonly name?: string;
}
interface ForwardingLine {
  readonly mac: string;
  readonly dst?: string;
}
interface NeighborLine {
  readonly dst: string;
  readonly lladdr?: string;
}

const VXLAN_OVERHEAD_BYTES = 50;

/** The peer endpoint of a WireGuard tunnel. */
interface TunnelEndpoint {
  readonly node: string;
  readonly port: number;
}

/**
 * Returns the networks whose sandboxes are linked to this host. It reads only kernel state, so it works regardless of
 * which daemon created them and whether one is running.
 */
export async function inspectNetworks(run: Run): Promise<readonly ObservedNetwork[]> {
  const list = async <T>(...command: readonly string[]) => JSON.parse((await run(command)) || '[]') as readonly T[];
  const links = await list<LinkLine>('ip', '-j', 'link');
  const names = new Map(
    (await list<NamespaceLine>('ip', '-j', 'netns', 'list-id')).map(({ nsid, name }) => [nsid, name]),
  );
  const sandboxes = links
    .filter(({ ifname }) => ifname.startsWith(LINK_PREFIX))
    .flatMap(({ link_netnsid: id = -1 }) => names.get(id) ?? [])
    .filter((name) => name.includes('-net-'));
  const namespaces = (await run(['ip', 'netns', 'list'])).split('\n').map((line) => line.split(' ', 1)[0] ?? '');
  return Promise.all(
    sandboxes.map(async (sandbox) => {
      const device = (await list<LinkLine>('ip', '-n', sandbox, '-j', '-d', 'link')).find(
        ({ ifname }) => ifname === 'vx0',
      );
      // A bridge network has no VXLAN device.
      const listForDevice = async <T>(program: string, object: string) =>
        device === undefined ? [] : await list<T>(program, '-n', sandbox, '-j', object, 'show', 'dev', 'vx0');
      const fdbEntries = await listForDevice<ForwardingLine>('bridge', 'fdb');
      const neighbors = await listForDevice<NeighborLine>('ip', 'neigh');
      const remoteAddresses = fdbEntries.flatMap(({ mac, dst }) =>
        neighbors.flatMap(({ dst: address, lladdr }) =>
          dst !== undefined && lladdr === mac && !address.includes(':') ? { dst, address } : [],
        ),
      );
      const owner = sandbox.slice(0, sandbox.indexOf('-net-'));
      const { port = 0, local, local6 } = device?.linkinfo?.info_data ?? {};
      // Only the VXLAN device of an encrypted network has no local address.
      const tunnels =
        device !== undefined && local === undefined && local6 === undefined
          ? await tunnelEndpoints(run, tunnelNamespace(owner))
          : undefined;
      const nodeOf = (dst: string) => tunnels?.get(dst)?.node ?? dst;
      const vxlanOverhead = local6 === undefined ? VXLAN_OVERHEAD_BYTES : VXLAN6_OVERHEAD;
      return {
        sandbox,
        localAddress: local ?? local6,
        maxPacketBytes: (device?.mtu ?? 0) + (tunnels === undefined ? vxlanOverhead : TUNNEL_OVERHEAD),
        port: tunnels?.values().next().value?.port ?? port,
        peers: new Map(
          [...Map.groupBy(remoteAddresses, ({ dst }) => nodeOf(dst))].map(([node, entries]) => [
            node,
            entries.map(({ address }) => address),
          ]),
        ),
        tasks: namespaces.filter((name) => name.startsWith(`${owner}-`) && !name.includes('-net-')),
      };
    }),
  );
}

/** Returns the peer endpoint for each tunnel address. */
async function tunnelEndpoints(run: Run, namespace: string): Promise<ReadonlyMap<string, TunnelEndpoint>> {
  const nsenter = ['nsenter', `--net=/run/netns/${namespace}`];
  const links = JSON.parse(await run([...nsenter, 'ip', '-j', 'link'])) as readonly LinkLine[];
  const result = new Map<string, TunnelEndpoint>();
  for (const { ifname } of links.filter((link) => link.ifname.startsWith(LINK_PREFIX))) {
    const show = async (field: string) =>
      (await run([...nsenter, 'wg', 'show', ifname, field])).split('\n').map((line) => line.split('\t'));
    const endpoints = new Map((await show('endpoints')).map(([key, endpoint = '']) => [key, endpoint]));
    for (const [key, address = ''] of await show('allowed-ips')) {
      const [, node = '', port] = /^\[?(.*?)\]?:(\d+)$/.exec(endpoints.get(key) ?? '') ?? [];
      if (node !== '') result.set(address.replace('/128', ''), { node, port: Number(port) });
    }
  }
  return result;
}

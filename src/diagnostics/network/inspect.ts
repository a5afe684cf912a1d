import { LINK_PREFIX, TUNNEL_OVERHEAD, tunnelsOf } from '../../network/index.ts';
import { execOutput } from '../../os/index.ts';

/** Runs a program in this process's network namespace and gives what it wrote; rejects when it fails. */
export type Run = (command: readonly string[], input?: string) => Promise<string>;

export const runHere: Run = ([program = '', ...args], input) => execOutput(program, args, { input });

/** What a node has of one network, as far as its kernel tells. */
export interface SeenNetwork {
  readonly sandbox: string;
  /** Bytes that a packet between nodes may have. */
  readonly bytes: number;
  /** UDP port of the packets between nodes. */
  readonly port: number;
  /** Addresses in the network, by the node behind which they are. */
  readonly others: ReadonlyMap<string, readonly string[]>;
  readonly tasks: readonly string[];
}

/** As `ip -j` and `bridge -j` write them. */
interface LinkLine {
  readonly ifname: string;
  readonly mtu: number;
  readonly link_netnsid?: number;
  readonly linkinfo?: {
    readonly info_data?: { readonly port?: number; readonly local?: string; readonly local6?: string };
  };
}
interface Numbered {
  readonly nsid: number;
  readonly name?: string;
}
interface ForwardingLine {
  readonly mac: string;
  readonly dst?: string;
}
interface NeighbourLine {
  readonly dst: string;
  readonly lladdr?: string;
}

/** For VXLAN. */
const OVERHEAD = 50;

/** Where the packets for an address of a tunnel go. */
interface Way {
  readonly node: string;
  readonly port: number;
}

/** The networks whose sandboxes are linked with this machine, whichever daemon made them, and also while none runs. */
export async function seenNetworks(run: Run): Promise<readonly SeenNetwork[]> {
  const list = async <T>(...command: readonly string[]) => JSON.parse((await run(command)) || '[]') as readonly T[];
  const links = await list<LinkLine>('ip', '-j', 'link');
  const names = new Map((await list<Numbered>('ip', '-j', 'netns', 'list-id')).map(({ nsid, name }) => [nsid, name]));
  const sandboxes = links
    .filter(({ ifname }) => ifname.startsWith(LINK_PREFIX))
    .flatMap(({ link_netnsid: id = -1 }) => names.get(id) ?? [])
    .filter((name) => name.includes('-net-'));
  const all = (await run(['ip', 'netns', 'list'])).split('\n').map((line) => line.split(' ', 1)[0] ?? '');
  return Promise.all(
    sandboxes.map(async (sandbox) => {
      const device = (await list<LinkLine>('ip', '-n', sandbox, '-j', '-d', 'link')).find(
        ({ ifname }) => ifname === 'vx0',
      );
      // A bridge has none.
      const ofDevice = async <T>(program: string, what: string) =>
        device === undefined ? [] : await list<T>(program, '-n', sandbox, '-j', what, 'show', 'dev', 'vx0');
      const behind = await ofDevice<ForwardingLine>('bridge', 'fdb');
      const neighbours = await ofDevice<NeighbourLine>('ip', 'neigh');
      const others = behind.flatMap(({ mac, dst }) =>
        neighbours.flatMap(({ dst: address, lladdr }) =>
          dst !== undefined && lladdr === mac && !address.includes(':') ? { dst, address } : [],
        ),
      );
      const owner = sandbox.slice(0, sandbox.indexOf('-net-'));
      const { port = 0, local, local6 } = device?.linkinfo?.info_data ?? {};
      // Only what is encrypted is sent under no address of the machine.
      const tunnels =
        device !== undefined && local === undefined && local6 === undefined
          ? await waysOfTunnels(run, tunnelsOf(owner))
          : undefined;
      const nodeOf = (dst: string) => tunnels?.get(dst)?.node ?? dst;
      return {
        sandbox,
        bytes: (device?.mtu ?? 0) + (tunnels === undefined ? OVERHEAD : TUNNEL_OVERHEAD),
        port: tunnels?.values().next().value?.port ?? port,
        others: new Map(
          [...Map.groupBy(others, ({ dst }) => nodeOf(dst))].map(([node, at]) => [
            node,
            at.map(({ address }) => address),
          ]),
        ),
        tasks: all.filter((name) => name.startsWith(`${owner}-`) && !name.includes('-net-')),
      };
    }),
  );
}

/** By the address of each tunnel. */
async function waysOfTunnels(run: Run, namespace: string): Promise<ReadonlyMap<string, Way>> {
  const inside = ['nsenter', `--net=/run/netns/${namespace}`];
  const links = JSON.parse(await run([...inside, 'ip', '-j', 'link'])) as readonly LinkLine[];
  const ways = new Map<string, Way>();
  for (const { ifname } of links.filter((link) => link.ifname.startsWith(LINK_PREFIX))) {
    const show = async (what: string) =>
      (await run([...inside, 'wg', 'show', ifname, what])).split('\n').map((line) => line.split('\t'));
    const endpoints = new Map((await show('endpoints')).map(([key, endpoint = '']) => [key, endpoint]));
    for (const [key, address = ''] of await show('allowed-ips')) {
      const [, node = '', port] = /^\[?(.*?)\]?:(\d+)$/.exec(endpoints.get(key) ?? '') ?? [];
      if (node !== '') ways.set(address.replace('/128', ''), { node, port: Number(port) });
    }
  }
  return ways;
}

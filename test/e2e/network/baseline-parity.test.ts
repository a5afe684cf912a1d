import { afterAll, beforeAll, expect, test } from 'vitest';
import { ByHand } from '../../../bench/dataplane/baseline.ts';
import { Product } from '../../../bench/dataplane/product.ts';
import { succeed } from '../../support/command.ts';

// What would make networks slower shows here without a clock: they are held against the hand-made floor of the `dataplane` bench.
const [product, floor] = [new Product(), new ByHand()];
beforeAll(async () => {
  await product.begin();
  await floor.begin();
});
afterAll(() => Promise.all([product.end(), floor.end()]));

const STATIONS = ['machine', 'sandbox', 'task'] as const;
const inside = (namespace: string, ...command: string[]) =>
  succeed('nsenter', [`--net=/run/netns/${namespace}`, ...command]);

interface Device {
  readonly ifname: string;
  readonly flags: readonly string[];
  readonly mtu: number;
  readonly qdisc: string;
  readonly master?: string;
  readonly gso_max_size: number;
  readonly linkinfo?: { readonly info_kind: string; readonly info_data?: { readonly udp_csum?: boolean } };
}

/** Each sort once: the product has two networks where the floor has one. */
async function devices(namespace: string): Promise<ReadonlySet<string>> {
  const listed: readonly Device[] = JSON.parse(await inside(namespace, 'ip', '-j', '-d', 'link'));
  const sorts = listed
    .filter(({ ifname, flags }) => ifname !== 'lo' && flags.includes('UP'))
    .map(async ({ ifname, linkinfo, mtu, qdisc, master, gso_max_size }) => {
      const offloads = (await inside(namespace, 'ethtool', '-k', ifname)).match(/\S+(?=: on)/g);
      return [linkinfo?.info_kind, linkinfo?.info_data?.udp_csum, mtu, qdisc, master, gso_max_size, offloads].join(' ');
    });
  return new Set(await Promise.all(sorts));
}

async function switches(namespace: string): Promise<ReadonlySet<string>> {
  const pattern = String.raw`^net\.(bridge|ipv4\.(ip_|tcp_|udp_|conf\.all))`;
  return new Set((await inside(namespace, 'sysctl', '--all', '--pattern', pattern)).split('\n'));
}

/** The chains that every packet meets, and how many rules each has. Those that translate addresses see the first of a connection alone. */
async function filters(namespace: string): Promise<readonly string[]> {
  type Named = Readonly<Partial<Record<'family' | 'name' | 'chain' | 'type' | 'hook', string>>>;
  const { nftables }: { nftables: readonly { chain?: Named; rule?: Named }[] } = JSON.parse(
    await inside(namespace, 'nft', '-j', 'list', 'ruleset'),
  );
  return nftables
    .flatMap(({ chain }) => {
      if (chain?.type !== 'filter') return [];
      const rules = nftables.filter(({ rule }) => rule?.family === chain.family && rule?.chain === chain.name);
      return `${chain.family} ${chain.hook}: ${rules.length}`;
    })
    .sort();
}

test.each(STATIONS)('the %s has the devices of the floor, with their sizes, queues and offloads', async (station) => {
  const wanted = await devices(floor.stations[station]);
  expect(wanted.size).toBeGreaterThan(0);
  expect(await devices(product.stations[station])).toEqual(wanted);
});

test.each(STATIONS)('the %s has its switches', async (station) => {
  const wanted = await switches(floor.stations[station]);
  expect(wanted.size).toBeGreaterThan(0);
  expect(await switches(product.stations[station])).toEqual(wanted);
});

test('where the floor has no filter at all, packets meet these and no more', async () => {
  const of = ({ stations }: Product | ByHand) => Promise.all(STATIONS.map((station) => filters(stations[station])));
  expect(await of(floor)).toEqual([[], [], []]);
  const [machine, sandbox, task] = await of(product);
  expect({ machine, sandbox, task }).toMatchInlineSnapshot(`
    {
      "machine": [
        "inet forward: 7",
        "inet output: 2",
        "inet prerouting: 2",
      ],
      "sandbox": [
        "bridge prerouting: 3",
        "inet prerouting: 2",
      ],
      "task": [],
    }
  `);
});

import { afterAll, beforeAll, expect, test } from 'vitest';
import { BaselineNetwork } from '../../../bench/dataplane/baseline.ts';
import { RucheNetwork } from '../../../bench/dataplane/product.ts';
import { succeed } from '../../support/command.ts';

// These tests catch network performance regressions without measuring time. They compare Ruche's kernel configuration
// with the manually configured baseline of the `dataplane` benchmark.
const [product, baseline] = [new RucheNetwork(), new BaselineNetwork()];
beforeAll(async () => {
  await product.start();
  await baseline.start();
});
afterAll(() => Promise.all([product.stop(), baseline.stop()]));

const NAMESPACE_KINDS = ['host', 'sandbox', 'task'] as const;
const runInNamespace = (namespace: string, ...command: string[]) =>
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

/**
 * Describes the devices that are up. Duplicates are dropped, because Ruche has two networks and the baseline has one.
 */
async function describeDevices(namespace: string): Promise<ReadonlySet<string>> {
  const listed: readonly Device[] = JSON.parse(await runInNamespace(namespace, 'ip', '-j', '-d', 'link'));
  const descriptions = listed
    .filter(({ ifname, flags }) => ifname !== 'lo' && flags.includes('UP'))
    .map(async ({ ifname, linkinfo, mtu, qdisc, master, gso_max_size }) => {
      const offloads = (await runInNamespace(namespace, 'ethtool', '-k', ifname)).match(/\S+(?=: on)/g);
      return [linkinfo?.info_kind, linkinfo?.info_data?.udp_csum, mtu, qdisc, master, gso_max_size, offloads].join(' ');
    });
  return new Set(await Promise.all(descriptions));
}

async function readSysctls(namespace: string): Promise<ReadonlySet<string>> {
  const pattern = String.raw`^net\.(bridge|ipv4\.(ip_|tcp_|udp_|conf\.all))`;
  return new Set((await runInNamespace(namespace, 'sysctl', '--all', '--pattern', pattern)).split('\n'));
}

/**
 * Lists the filter chains that every packet traverses, with their rule counts. NAT chains are excluded because they
 * only see the first packet of a connection.
 */
async function listFilterChains(namespace: string): Promise<readonly string[]> {
  type Named = Readonly<Partial<Record<'family' | 'name' | 'chain' | 'type' | 'hook', string>>>;
  const { nftables }: { nftables: readonly { chain?: Named; rule?: Named }[] } = JSON.parse(
    await runInNamespace(namespace, 'nft', '-j', 'list', 'ruleset'),
  );
  return nftables
    .flatMap(({ chain }) => {
      if (chain?.type !== 'filter' && chain?.type !== 'route') return [];
      const rules = nftables.filter(({ rule }) => rule?.family === chain.family && rule?.chain === chain.name);
      return `${chain.family} ${chain.hook}: ${rules.length}`;
    })
    .sort();
}

test.each(NAMESPACE_KINDS)(
  'the %s namespace has the same devices, MTUs, qdiscs and offloads as the baseline',
  async (kind) => {
    const expected = await describeDevices(baseline.serverNamespaces[kind]);
    expect(expected.size).toBeGreaterThan(0);
    expect(await describeDevices(product.serverNamespaces[kind])).toEqual(expected);
  },
);

test.each(NAMESPACE_KINDS)('the %s namespace has the same sysctls as the baseline', async (kind) => {
  const expected = await readSysctls(baseline.serverNamespaces[kind]);
  expect(expected.size).toBeGreaterThan(0);
  expect(await readSysctls(product.serverNamespaces[kind])).toEqual(expected);
});

test('adds only the expected filter chains and rules to the baseline, which has none', async () => {
  const listAllFilterChains = ({ serverNamespaces }: RucheNetwork | BaselineNetwork) =>
    Promise.all(NAMESPACE_KINDS.map((kind) => listFilterChains(serverNamespaces[kind])));
  expect(await listAllFilterChains(baseline)).toEqual([[], [], []]);
  const [host, sandbox, task] = await listAllFilterChains(product);
  expect({ host, sandbox, task }).toMatchInlineSnapshot(`
    {
      "host": [
        "inet forward: 1",
        "inet forward: 14",
        "inet input: 1",
        "inet output: 1",
        "inet output: 2",
        "inet postrouting: 1",
        "inet prerouting: 1",
        "inet prerouting: 2",
      ],
      "sandbox": [
        "bridge prerouting: 4",
        "bridge prerouting: 6",
        "inet forward: 1",
        "inet output: 1",
        "inet prerouting: 4",
      ],
      "task": [
        "inet forward: 1",
        "inet input: 1",
        "inet output: 1",
        "inet postrouting: 1",
        "inet prerouting: 1",
      ],
    }
  `);
});

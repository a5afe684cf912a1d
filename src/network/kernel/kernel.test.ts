import { describe, expect, test } from 'vitest';
import { demoNetwork, knownNetworks } from '../../../test/support/network/plan.ts';
import type { Item } from '../plan/items.ts';
import { planNode } from '../plan/plan.ts';
import { FAMILIES } from '../plan/rules.ts';
import { NetworkKernel } from './kernel.ts';

test('a task whose namespace comes while a change is made is linked by the next one', async () => {
  const namespaces: string[] = [];
  let lines = '';
  const kernel: NetworkKernel = new NetworkKernel({
    run: async (_command, text) => {
      lines += text;
      if (text.includes('netns add')) {
        namespaces.push('r-net-demo', 'r-web1');
        kernel.noteNew('r-web1');
      }
      return '';
    },
    list: async () => [...namespaces],
    isSandbox: (name) => name.startsWith('r-net-'),
  });
  await kernel.make(planNode(knownNetworks()));
  await kernel.make(planNode(knownNetworks(demoNetwork())));
  expect(lines).not.toContain('netns r-web1');
  await kernel.make(planNode(knownNetworks(demoNetwork())));
  expect(lines).toContain('peer name eth0 netns r-web1');
});

test('a namespace that somebody removes while it is looked at is looked for again', async () => {
  const namespaces = ['r-net-demo', 'r-web1'];
  const kernel = new NetworkKernel({
    run: async (command) => {
      if (!command.includes('--net=/run/netns/r-net-demo') || command.at(-1) !== '-s') return '';
      namespaces.splice(0);
      throw new Error('no such file or directory');
    },
    list: async () => [...namespaces],
    isSandbox: (name) => name.startsWith('r-net-'),
  });
  await kernel.make(planNode(knownNetworks()));
  expect(namespaces).toEqual([]);
});

test('a task whose namespace can’t be read is left out until the next look at everything, and holds up nobody else', async () => {
  const namespaces = ['r-web1'];
  let failures = Number.POSITIVE_INFINITY;
  const kernel = new NetworkKernel({
    run: async (command, text) => {
      if (text.includes('netns add r-net-demo')) namespaces.push('r-net-demo');
      if (command.includes('--net=/run/netns/r-web1') && failures-- > 0) throw new Error('too much output');
      return '';
    },
    list: async () => [...namespaces],
    isSandbox: (name) => name.startsWith('r-net-'),
  });
  const leftOut = async () => {
    await kernel.make(new Map(['', 'r-net-demo', 'r-web1'].map((name) => [name, []])));
    return [...kernel.leftOut];
  };
  expect(await leftOut()).toEqual(['r-web1']);
  expect(namespaces).toContain('r-net-demo');
  // It may have been in the making.
  failures = 1;
  kernel.doubt();
  expect(await leftOut()).toEqual([]);
  failures = Number.POSITIVE_INFINITY;
  kernel.doubt(['r-web1']);
  expect(await leftOut()).toEqual(['r-web1']);
});

test.each([
  [['UP'], 1],
  [['UP', 'DOWN'], 2],
])('links are waited for until all are up: %j', async (states, times) => {
  const asked: string[] = [];
  const namespaces = ['r-web1'];
  const kernel = new NetworkKernel({
    run: async (command, text) => {
      if (text.includes('netns add')) namespaces.push('r-net-demo');
      if (!text.includes('link show dev')) return '';
      asked.push(command.join(' '));
      return states.map((state) => `7: eth0: <BROADCAST> mtu 1500 state ${state} mode DEFAULT`).join('\n');
    },
    list: async () => [...namespaces],
    isSandbox: (name) => name.startsWith('r-net-'),
  });
  await kernel.make(planNode(knownNetworks()));
  await kernel.make(planNode(knownNetworks(demoNetwork())));
  await kernel.linksUp();
  const inTask = asked.filter((command) => command.includes('r-web1'));
  expect(inTask).toHaveLength(times);
  expect(inTask[0]).toBe('ip -n r-web1 -batch -');
});

test('what others have in the machine’s own namespace is left alone', async () => {
  const links = [{ ifname: 'eth0', mtu: 1500, flags: ['UP'], addr_info: [] }];
  const routes = [{ dst: 'default', gateway: '192.0.2.9', dev: 'eth0' }];
  const answers = [links, routes, [], [], []].map((answer) => JSON.stringify(answer));
  const changes: string[] = [];
  const kernel = new NetworkKernel({
    run: async (command, text) => {
      if (text.includes('ip -j')) return [...answers, '', ...FAMILIES.map(() => '')].join('\n');
      changes.push(`${command.join(' ')}: ${text}`);
      return '';
    },
    list: async () => [],
    isSandbox: () => false,
  });
  await kernel.make(new Map([['', []]]));
  expect(changes).toEqual([]);
});

describe('a namespace that no plan had before', () => {
  const [sandbox, container] = ['r-net-demo', 'r-c-1'];
  const veth = (name: string) => ({ kind: 'link', type: 'veth', name, mtu: 1450 }) as const;
  const port = (namespace: string): Item => ({ ...veth('t1'), peer: { namespace, name: 'eth0' } });
  const unplaced = new Map<string, readonly Item[]>([
    ['', []],
    [sandbox, [port('r-web1')]],
  ]);
  const placed = new Map([...unplaced, [sandbox, [port(container)]], [container, [veth('eth0')]]]);

  /** A kernel with these links by namespace, and the changes that it is asked for. */
  function setUp(links: Map<string, readonly string[]>, onChange: (text: string) => void = () => undefined) {
    const changes: string[] = [];
    const kernel = new NetworkKernel({
      run: async (command, text) => {
        if (text.includes('ip -j')) {
          const names = links.get(/netns\/(\S+)/.exec(command.join(' '))?.[1] ?? '') ?? [];
          const link = { mtu: 1450, flags: ['UP'], linkinfo: { info_kind: 'veth' }, addr_info: [] };
          return JSON.stringify(names.map((ifname) => ({ ifname, ...link })));
        }
        changes.push(text);
        onChange(text);
        return '';
      },
      list: async () => [...links.keys()],
      isSandbox: (name) => name === sandbox,
    });
    return { kernel, changes };
  }

  test.each([sandbox, container])('keeps the link that an engine gave it where only %s is in doubt', async (one) => {
    const links = new Map([
      [sandbox, ['t1']],
      [container, ['eth0']],
    ]);
    const { kernel, changes } = setUp(links);
    await kernel.make(unplaced);
    kernel.doubt([container, sandbox]);
    await kernel.make(unplaced);
    kernel.doubt([one]);
    await kernel.make(placed);
    expect(changes).toEqual([]);
  });

  test('is not taken for linked where it came while something else was mended', async () => {
    const links = new Map<string, readonly string[]>([[sandbox, []]]);
    const { kernel, changes } = setUp(links, (text) => {
      if (!text.includes('link delete ruche.stray')) return;
      links.set('', []).set(container, []);
      kernel.noteNew(container);
    });
    await kernel.make(placed);
    links.set('', ['ruche.stray']);
    kernel.doubt(['']);
    await kernel.make(placed);
    await kernel.make(placed);
    expect(changes.join('')).toContain(`peer name eth0 netns ${container}`);
  });
});

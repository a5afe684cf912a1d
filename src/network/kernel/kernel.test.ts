import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { batchLines } from '../../../test/support/network/batches.ts';
import { demoDesiredState, demoNetwork } from '../../../test/support/network/plan.ts';
import type { Item } from '../plan/items.ts';
import { planNode } from '../plan/plan.ts';
import { FAMILIES } from '../plan/rules.ts';
import { type KernelOptions, NetworkKernel } from './kernel.ts';

/** With these, all rules arrive at `run`. */
const withoutCopies = {
  recordTable: async () => ({ kind: 'rejected', reason: 'this is a test' }) as const,
  replayTable: () => expect.unreachable(),
};

/** Creates a kernel whose netlink requests also arrive at `run`, as text for a program named `netlink`. */
function fakeKernel(
  options: Omit<KernelOptions, 'netlink'>,
  waitUntilUp: KernelOptions['netlink']['waitUntilUp'] = async () => undefined,
) {
  const apply: KernelOptions['netlink']['apply'] = async (namespace, requests) => {
    const lines = batchLines({ program: 'netlink', requests });
    await options.run(['netlink', namespace], lines.map((line) => `${line}\n`).join(''));
  };
  return new NetworkKernel({ ...options, netlink: { apply, waitUntilUp, ...withoutCopies } });
}

test('links a task whose namespace appears during a change in the next change', async () => {
  const namespaces: string[] = [];
  let lines = '';
  const kernel: NetworkKernel = fakeKernel({
    run: async (_command, text) => {
      lines += text;
      if (text.includes('netns add')) {
        namespaces.push('r-net-demo', 'r-web1');
        kernel.markCreated('r-web1');
      }
      return '';
    },
    list: async () => [...namespaces],
    isSandbox: (name) => name.startsWith('r-net-'),
  });
  await kernel.reconcile(planNode(demoDesiredState()));
  await kernel.reconcile(planNode(demoDesiredState(demoNetwork())));
  expect(lines).not.toContain('netns r-web1');
  await kernel.reconcile(planNode(demoDesiredState(demoNetwork())));
  expect(lines).toContain('peer name eth0 netns r-web1');
});

test('reads the state again if a namespace is removed during the read', async () => {
  const namespaces = ['r-net-demo', 'r-web1'];
  const kernel = fakeKernel({
    run: async (command) => {
      if (!command.includes('--net=/run/netns/r-net-demo') || command.at(-1) !== '-s') return '';
      namespaces.splice(0);
      throw new Error('no such file or directory');
    },
    list: async () => [...namespaces],
    isSandbox: (name) => name.startsWith('r-net-'),
  });
  await kernel.reconcile(planNode(demoDesiredState()));
  expect(namespaces).toEqual([]);
});

test('excludes an unreadable task namespace until the next full resync, without blocking others', async () => {
  const namespaces = ['r-web1'];
  let failures = Number.POSITIVE_INFINITY;
  const kernel = fakeKernel({
    run: async (command, text) => {
      if (text.includes('netns add r-net-demo')) namespaces.push('r-net-demo');
      if (command.includes('--net=/run/netns/r-web1') && failures-- > 0) throw new Error('too much output');
      return '';
    },
    list: async () => [...namespaces],
    isSandbox: (name) => name.startsWith('r-net-'),
  });
  const excludedAfterReconcile = async () => {
    await kernel.reconcile(new Map(['', 'r-net-demo', 'r-web1'].map((name) => [name, []])));
    return [...kernel.excluded];
  };
  expect(await excludedAfterReconcile()).toEqual(['r-web1']);
  expect(namespaces).toContain('r-net-demo');
  // A single failure does not exclude the namespace, because it may still be being created.
  failures = 1;
  kernel.invalidate();
  expect(await excludedAfterReconcile()).toEqual([]);
  failures = Number.POSITIVE_INFINITY;
  kernel.invalidate(['r-web1']);
  expect(await excludedAfterReconcile()).toEqual(['r-web1']);
});

test('waits for new links without delaying the reconciliation', async () => {
  const namespaces = ['r-web1'];
  const taskLink = Promise.withResolvers<void>();
  const run = async (_command: readonly string[], text: string) => {
    if (text.includes('netns add')) namespaces.push('r-net-demo');
    return '';
  };
  const kernel = fakeKernel(
    { run, list: async () => [...namespaces], isSandbox: (name) => name.startsWith('r-net-') },
    async (namespace) => (namespace === 'r-web1' ? taskLink.promise : undefined),
  );
  await kernel.reconcile(planNode(demoDesiredState()));
  await kernel.reconcile(planNode(demoDesiredState(demoNetwork())));
  const linksUp = kernel.waitForLinksUp().then(() => 'up');
  expect(await Promise.race([linksUp, setImmediate('waiting')])).toBe('waiting');
  taskLink.resolve();
  expect(await linksUp).toBe('up');
});

test('leaves foreign objects in the host namespace alone', async () => {
  const links = [{ ifname: 'eth0', mtu: 1500, flags: ['UP'], addr_info: [] }];
  const routes = [{ dst: 'default', gateway: '192.0.2.9', dev: 'eth0' }];
  const outputs = [links, routes, [], [], []].map((output) => JSON.stringify(output));
  const changes: string[] = [];
  const kernel = fakeKernel({
    run: async (command, text) => {
      if (text.includes('ip -j')) return [...outputs, '', ...FAMILIES.map(() => '')].join('\n');
      changes.push(`${command.join(' ')}: ${text}`);
      return '';
    },
    list: async () => [],
    isSandbox: () => false,
  });
  await kernel.reconcile(new Map([['', []]]));
  expect(changes).toEqual([]);
});

describe('a namespace that was not in any earlier plan', () => {
  const [sandbox, container] = ['r-net-demo', 'r-c-1'];
  const veth = (name: string) => ({ kind: 'link', type: 'veth', name, mtu: 1450 }) as const;
  const port = (namespace: string): Item => ({ ...veth('t1'), peer: { namespace, name: 'eth0' } });
  const unplaced = new Map<string, readonly Item[]>([
    ['', []],
    [sandbox, [port('r-web1')]],
  ]);
  const placed = new Map([...unplaced, [sandbox, [port(container)]], [container, [veth('eth0')]]]);

  /** Creates a kernel with these links by namespace, and records the changes that it runs. */
  function setUp(links: Map<string, readonly string[]>, onChange: (text: string) => void = () => undefined) {
    const changes: string[] = [];
    const reads: string[] = [];
    const kernel = fakeKernel({
      run: async (command, text) => {
        if (text.includes('ip -j')) {
          const namespace = /netns\/(\S+)/.exec(command.join(' '))?.[1] ?? '';
          reads.push(namespace);
          const names = links.get(namespace) ?? [];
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
    return { kernel, changes, reads };
  }

  test.each([sandbox, container])(
    'keeps the link that an engine created when only %s is invalidated',
    async (invalidated) => {
      const links = new Map([
        [sandbox, ['t1']],
        [container, ['eth0']],
      ]);
      const { kernel, changes, reads } = setUp(links);
      await kernel.reconcile(unplaced);
      kernel.invalidate([container, sandbox]);
      await kernel.reconcile(unplaced);
      kernel.invalidate([invalidated]);
      reads.splice(0);
      await kernel.reconcile(placed);
      expect(changes).toEqual([]);
      expect(new Set(reads)).toEqual(new Set([invalidated, container]));
    },
  );

  test('is read only once if it lacks nothing but its rules', async () => {
    const { kernel, changes, reads } = setUp(new Map([[sandbox, ['t1']]]).set(container, ['eth0']));
    const rules: Item = {
      kind: 'rules',
      family: 'inet',
      rules: { family: 'inet', sets: new Map(), chains: new Map() },
    };
    await kernel.reconcile(unplaced);
    kernel.invalidate([container]);
    reads.splice(0);
    await kernel.reconcile(new Map(placed).set(container, [veth('eth0'), rules]));
    expect(reads).toEqual([container]);
    expect(changes).toEqual([expect.stringContaining('add table inet')]);
  });

  test('is linked even if it appeared during another repair', async () => {
    const links = new Map<string, readonly string[]>([[sandbox, []]]);
    const { kernel, changes } = setUp(links, (text) => {
      if (!text.includes('link delete ruche.stray')) return;
      links.set('', []).set(container, []);
      kernel.markCreated(container);
    });
    await kernel.reconcile(placed);
    links.set('', ['ruche.stray']);
    kernel.invalidate(['']);
    await kernel.reconcile(placed);
    await kernel.reconcile(placed);
    expect(changes.join('')).toContain(`peer name eth0 netns ${container}`);
  });
});

test('reads only the affected namespaces after a failed command, and limits concurrent commands', async () => {
  const tasks = Array.from({ length: 50 }, (_, number) => `r-task${number}`);
  const reads: string[] = [];
  const commands = { running: 0, peak: 0, failuresLeft: 0 };
  const kernel = fakeKernel({
    run: async (command, text) => {
      commands.peak = Math.max(commands.peak, ++commands.running);
      await setImmediate();
      commands.running--;
      if (text.includes('ip -j')) reads.push(/netns\/(\S+)/.exec(command.join(' '))?.[1] ?? '');
      else if (commands.failuresLeft-- > 0) throw new Error('interrupted');
      return '';
    },
    list: async () => tasks,
    isSandbox: () => false,
  });
  const plan = new Map<string, readonly Item[]>(['', ...tasks].map((name) => [name, []]));
  await kernel.reconcile(plan);
  expect([reads.splice(0).length, commands.peak]).toEqual([51, 8]);
  commands.failuresLeft = 1;
  await kernel.reconcile(new Map(plan).set('r-task7', [{ kind: 'setting', name: 'ipv4/ip_forward', value: '1' }]));
  expect(new Set(reads)).toEqual(new Set(['r-task7']));
});

test('deletes the links of a sandbox as one group, and accepts that some have disappeared', async () => {
  const deletions: unknown[] = [];
  const kernel = new NetworkKernel({
    run: async () => '',
    netlink: {
      apply: async (_namespace, requests, options) => {
        if (options?.ignoresMissingLinks) deletions.push(batchLines({ program: 'netlink', requests }));
      },
      waitUntilUp: async () => undefined,
      ...withoutCopies,
    },
    list: async () => ['r-net-demo'],
    isSandbox: (name) => name === 'r-net-demo',
  });
  const planWith = (...names: readonly string[]) =>
    new Map([
      ['', []],
      ['r-net-demo', names.map((name): Item => ({ kind: 'link', type: 'veth', name, mtu: 1450 }))],
    ]);
  await kernel.reconcile(planWith());
  await kernel.reconcile(planWith('t1', 't2'));
  await kernel.reconcile(planWith());
  expect(deletions).toEqual([['link set dev t1 group 1', 'link set dev t2 group 1', 'link delete group 1']]);
});

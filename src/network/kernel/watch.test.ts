import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { demoDesiredState, demoNetwork } from '../../../test/support/network/plan.ts';
import type { TaskId } from '../../model/index.ts';
import { planNode } from '../plan/plan.ts';
import { KernelWatch } from './watch.ts';

const plan = planNode(demoDesiredState(demoNetwork()));

/** Creates a watch for the demo network. The sandbox has namespace ID 0 and the task has ID 1. */
async function setUp(missingTask?: string) {
  const clock = new ManualClock();
  const reports: (readonly string[] | undefined)[] = [];
  const monitors: ((chunk: Buffer) => void)[] = [];
  const namespaceIds = new Map(['r-net-demo', 'r-web1'].entries());
  const watch = new KernelWatch({
    clock,
    log: { warn: () => undefined },
    follow: (_command, { data }) => {
      monitors.push(data);
      return () => undefined;
    },
    followRules: ({ data }) => {
      monitors.push(data);
      return () => undefined;
    },
    sysctls: { has: () => false, open: async () => new Map() },
    netlink: {
      assignNamespaceIds: async (names) => new Map([...namespaceIds].filter(([, name]) => names.includes(name))),
    },
    isMissingTask: (namespace) => namespace === missingTask,
    onDrift: (namespaces) => reports.push(namespaces),
  });
  watch.expect(plan);
  await watch.resume();
  const [links = () => undefined, rules = () => undefined] = monitors;
  return {
    watch,
    clock,
    reports,
    rules,
    namespaceIds,
    emit: (...lines: readonly string[]) => links(Buffer.from(`${lines.join('\n')}\n`)),
  };
}

test.each([
  [
    'r-net-demo',
    '[nsid 0]Deleted 5: vx0: <BROADCAST,MULTICAST> mtu 1450 qdisc noop state DOWN group default \\    link/ether',
  ],
  [
    'r-net-demo',
    '[nsid 0]3: br0: <BROADCAST,MULTICAST> mtu 1450 qdisc noqueue state DOWN group default \\    link/ether',
  ],
  ['r-net-demo', '[nsid 0]4: tweb1@if2: <BROADCAST,UP> mtu 1450 qdisc noqueue state UP group default \\    link/ether'],
  [
    'r-net-demo',
    '[nsid 0]Deleted 3: eth0    inet 10.0.1.2/24 scope global br0\\       valid_lft forever preferred_lft forever',
  ],
  ['r-net-demo', '[nsid 0]Deleted default via 169.254.255.1 dev eth0 onlink '],
  ['r-net-demo', '[nsid 0]10.0.1.4 dev eth0 FAILED '],
  ['r-net-demo', '[nsid 0]Deleted 192.0.2.2 dev eth0 lladdr 02:42:0a:00:01:04 NOARP PERMANENT '],
  ['r-net-demo', '[nsid 0]Deleted dev eth0 lladdr 02:42:0a:00:01:04 NOARP '],
  ['r-web1', '[nsid 1]default via 10.0.1.77 dev eth0 onlink '],
  ['', '[nsid current]inet all forwarding off '],
  ['', '[nsid current]Deleted 10.0.1.0/24 via 169.254.255.2 dev ruche.demo onlink '],
])('reports drift in %j: %s', async (namespace, line) => {
  const { clock, emit, reports } = await setUp();
  emit(line);
  clock.advance(250);
  expect(reports).toEqual([[namespace]]);
});

test('ignores changes that end in the planned state or concern unplanned objects', async () => {
  const { clock, emit, reports } = await setUp();
  emit(
    '[nsid 0]3: br0: <BROADCAST,MULTICAST> mtu 1500 qdisc noop state DOWN group default \\    link/ether',
    '[nsid 0]3: br0: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1450 qdisc noqueue state UP group default \\    link/ether',
    // The name of the master is that of the host's device with the bridge's index.
    '[nsid 0]4: tweb1@if2: <BROADCAST,UP> mtu 1450 qdisc noqueue master docker0 state UP group default \\    link/ether',
    '[nsid 0]Deleted default via 169.254.255.1 dev eth0 onlink ',
    '[nsid 0]default via 169.254.255.1 dev eth0 onlink ',
    '[nsid 0]Deleted dev eth0 lladdr 02:42:0a:00:01:04 NOARP ',
    '[nsid 0]dev eth0 lladdr 02:42:0a:00:01:04 NOARP ',
    '[nsid 0]10.0.1.3 dev br0 lladdr 02:42:0a:00:01:03 STALE ',
    '[nsid 2]Deleted default via 172.17.0.1 dev eth0 ',
    '[nsid current]Deleted 10.9.0.0/16 via 192.0.2.7 dev eth0 ',
    'an unrecognized line',
  );
  clock.advance(10_000);
  expect(reports).toEqual([]);
});

test('ignores the life cycle of a learned neighbor whose address also has a planned entry', async () => {
  const { clock, emit, reports } = await setUp();
  const entry = '10.0.1.4 dev br0 lladdr 02:42:0a:00:01:04';
  for (const state of ['REACHABLE', 'STALE', 'DELAY', 'PROBE']) emit(`[nsid 0]${entry} ${state} `);
  emit(`[nsid 0]Deleted ${entry} STALE `);
  clock.advance(10_000);
  expect(reports).toEqual([]);
});

test('ignores an object that leaves the plan just after it was removed', async () => {
  const { clock, emit, reports, watch } = await setUp();
  emit('[nsid 0]Deleted 4: tweb1@if2: <BROADCAST,UP> mtu 1450 qdisc noqueue state UP group default \\    link/ether');
  watch.expect(planNode(demoDesiredState(demoNetwork({ tasks: [] }))));
  await watch.resume();
  clock.advance(10_000);
  expect(reports).toEqual([]);
});

test('ignores the removal of an address that several links share', async () => {
  const { clock, emit, reports, watch } = await setUp();
  const task = (id: string, address: string) => ({ id: id as TaskId, namespace: `r-${id}`, address });
  const tasks = [task('one', '169.254.0.2'), task('two', '169.254.0.3')];
  watch.expect(planNode({ ...demoDesiredState(), defaultBridgeTasks: tasks }));
  await watch.resume();
  emit('[nsid current]Deleted 5: ruche.one    inet 169.254.255.1/32 scope global ruche.one\\       valid_lft forever');
  clock.advance(10_000);
  expect(reports).toEqual([]);
});

/** Builds a netlink message about an nft table, or one that ends a transaction. */
function message(type: number, family = 0, name = '', sender = 1): Buffer {
  const header = Buffer.alloc(20);
  const text = Buffer.from(`${name}\0`);
  header.writeUInt32LE(header.length + text.length);
  header.writeUInt16LE(0xa00 | type, 4);
  header.writeUInt32LE(sender, 12);
  header.writeUInt8(family, 16);
  return Buffer.concat([header, text, Buffer.alloc(3 - ((text.length + 3) % 4))]);
}
const sharedNamespaces = ['', 'r-net-demo'];
const [newTable, deleteTable, newChain, deleteRule, commit] = [0, 2, 3, 8, 15];
const managedTable = 'ruche_networks';
const signature = message(newChain, 1, `${managedTable}\0by_ruche`);

test('reports no drift while a plan is being applied', async () => {
  const { clock, emit, reports, watch } = await setUp();
  watch.expect(plan);
  emit('[nsid 0]Deleted default via 169.254.255.1 dev eth0 onlink ');
  clock.advance(10_000);
  expect(reports).toEqual([]);
  await watch.resume();
  clock.advance(250);
  expect(reports).toEqual([['r-net-demo']]);
});

test('reports lost rules for shared namespaces first, then for all, at most once per second', async () => {
  const { clock, reports, rules } = await setUp();
  for (let time = 0; time < 20; time++) {
    rules(Buffer.concat([message(deleteTable, 1, managedTable), message(commit)]));
    clock.advance(100);
  }
  expect(reports).toEqual([sharedNamespaces, sharedNamespaces]);
  clock.advance(10_000);
  expect(reports).toEqual([sharedNamespaces, sharedNamespaces, sharedNamespaces, undefined]);
});

test("reports only foreign changes to Ruche's tables, however the messages are split", async () => {
  const { clock, reports, rules } = await setUp();
  rules(
    Buffer.concat([
      message(deleteTable, 1, managedTable),
      message(newTable, 1, managedTable),
      message(deleteTable, 1, 'firewall', 2),
      message(commit, 0, '', 2),
    ]),
  );
  rules(Buffer.concat([signature, message(commit)]));
  clock.advance(10_000);
  expect(reports).toEqual([]);
  for (const byte of Buffer.concat([
    message(newTable, 1, 'firewall'),
    message(deleteRule, 7, managedTable),
    message(commit),
  ]))
    rules(Buffer.of(byte));
  clock.advance(250);
  expect(reports).toEqual([sharedNamespaces]);
});

test('does not report the links that disappear with the namespace of a task that is still in the plan', async () => {
  const { clock, emit, reports } = await setUp('r-web1');
  emit(
    '[nsid 1]Deleted default via 10.0.1.2 dev eth0 onlink ',
    '[nsid 0]Deleted 4: tweb1@if2: <BROADCAST,UP> mtu 1450 qdisc noqueue state UP group default \\    link/ether',
  );
  clock.advance(250);
  expect(reports).toEqual([]);
  emit('[nsid 0]Deleted default via 169.254.255.1 dev eth0 onlink ');
  clock.advance(250);
  expect(reports).toEqual([['r-net-demo']]);
});

test('learns the new ID of a namespace that has left the plan and returned', async () => {
  const { clock, emit, namespaceIds, reports, watch } = await setUp();
  watch.expect(planNode(demoDesiredState()));
  namespaceIds.delete(1);
  namespaceIds.set(5, 'r-web1');
  watch.expect(plan);
  await watch.resume();
  emit('[nsid 5]default via 10.0.1.77 dev eth0 onlink ');
  await clock.advance(250);
  expect(reports).toEqual([['r-web1']]);
});

test('reports a change that is made during a repair, and learns the ID of a recreated namespace', async () => {
  const { clock, emit, namespaceIds, reports, watch } = await setUp();
  const inSandbox = 'Deleted default via 169.254.255.1 dev eth0 onlink ';
  emit(`[nsid 0]${inSandbox}`);
  await clock.advance(250);
  watch.expect(plan);
  emit('[nsid 1]default via 10.0.1.77 dev eth0 onlink ');
  namespaceIds.delete(0);
  namespaceIds.set(5, 'r-net-demo');
  await watch.resume();
  await clock.advance(1_000);
  expect(reports.splice(0)).toEqual([['r-net-demo'], ['r-web1']]);
  emit(`[nsid 0]${inSandbox}`);
  await clock.advance(2_000);
  expect(reports).toEqual([]);
  emit(`[nsid 5]${inSandbox}`);
  await clock.advance(250);
  expect(reports).toEqual([['r-net-demo']]);
});

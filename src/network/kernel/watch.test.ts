import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { demoNetwork, knownNetworks } from '../../../test/support/network/plan.ts';
import type { TaskId } from '../../model/index.ts';
import { planNode } from '../plan/plan.ts';
import { KernelWatch } from './watch.ts';

const plan = planNode(knownNetworks(demoNetwork()));

/** A watch of the demo network, whose sandbox has the number 0 and whose task has 1. */
async function setUp() {
  const clock = new ManualClock();
  const looks: (readonly string[] | undefined)[] = [];
  const monitors: ((chunk: Buffer) => void)[] = [];
  const watch = new KernelWatch({
    clock,
    log: { warn: () => undefined },
    follow: (_command, { data }) => {
      monitors.push(data);
      return () => undefined;
    },
    switches: { has: () => false, open: async () => new Map() },
    run: async () => '[{"nsid":0,"name":"r-net-demo"},{"nsid":1,"name":"r-web1"},{"nsid":2}]',
    onDamage: (namespaces) => looks.push(namespaces),
  });
  watch.expect(plan);
  await watch.attend();
  const [links = () => undefined, rules = () => undefined] = monitors;
  return {
    watch,
    clock,
    looks,
    rules,
    hear: (...told: readonly string[]) => links(Buffer.from(`${told.join('\n')}\n`)),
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
])('a change in %j is damage: %s', async (namespace, line) => {
  const { clock, hear, looks } = await setUp();
  hear(line);
  clock.advance(250);
  expect(looks).toEqual([[namespace]]);
});

test('what is as planned in the end, or is planned by nobody, is none', async () => {
  const { clock, hear, looks } = await setUp();
  hear(
    '[nsid 0]3: br0: <BROADCAST,MULTICAST> mtu 1500 qdisc noop state DOWN group default \\    link/ether',
    '[nsid 0]3: br0: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1450 qdisc noqueue state UP group default \\    link/ether',
    '[nsid 0]Deleted default via 169.254.255.1 dev eth0 onlink ',
    '[nsid 0]default via 169.254.255.1 dev eth0 onlink ',
    '[nsid 0]Deleted dev eth0 lladdr 02:42:0a:00:01:04 NOARP ',
    '[nsid 0]dev eth0 lladdr 02:42:0a:00:01:04 NOARP ',
    '[nsid 0]10.0.1.3 dev br0 lladdr 02:42:0a:00:01:03 STALE ',
    '[nsid 2]Deleted default via 172.17.0.1 dev eth0 ',
    '[nsid current]Deleted 10.9.0.0/16 via 192.0.2.7 dev eth0 ',
    'a line that nobody understands',
  );
  clock.advance(10_000);
  expect(looks).toEqual([]);
});

test('what was planned no more a moment after it went is none', async () => {
  const { clock, hear, looks, watch } = await setUp();
  hear('[nsid 0]Deleted 4: tweb1@if2: <BROADCAST,UP> mtu 1450 qdisc noqueue state UP group default \\    link/ether');
  watch.expect(planNode(knownNetworks(demoNetwork({ tasks: [] }))));
  await watch.attend();
  clock.advance(10_000);
  expect(looks).toEqual([]);
});

test('the address of the machine in the links of several tasks goes with one of them', async () => {
  const { clock, hear, looks, watch } = await setUp();
  const task = (id: string, address: string) => ({ id: id as TaskId, namespace: `r-${id}`, address });
  const tasks = [task('one', '169.254.0.2'), task('two', '169.254.0.3')];
  watch.expect(planNode({ ...knownNetworks(), alone: tasks }));
  await watch.attend();
  hear('[nsid current]Deleted 5: ruche.one    inet 169.254.255.1/32 scope global ruche.one\\       valid_lft forever');
  clock.advance(10_000);
  expect(looks).toEqual([]);
});

/** A message of the kernel about a table of a family, or the end of a transaction. */
function message(type: number, family = 0, name = '', sender = 1): Buffer {
  const header = Buffer.alloc(20);
  const text = Buffer.from(`${name}\0`);
  header.writeUInt32LE(header.length + text.length);
  header.writeUInt16LE(0xa00 | type, 4);
  header.writeUInt32LE(sender, 12);
  header.writeUInt8(family, 16);
  return Buffer.concat([header, text, Buffer.alloc(3 - ((text.length + 3) % 4))]);
}
const crossings = ['', 'r-net-demo'];
const [made, lost, chainMade, ruleLost, end] = [0, 2, 3, 8, 15];
const ours = 'ruche_networks';
const signature = message(chainMade, 1, `${ours}\0by_ruche`);

test('nothing is damage while we change things ourselves', async () => {
  const { clock, hear, looks, watch } = await setUp();
  watch.expect(plan);
  hear('[nsid 0]Deleted default via 169.254.255.1 dev eth0 onlink ');
  clock.advance(10_000);
  expect(looks).toEqual([]);
  await watch.attend();
  clock.advance(250);
  expect(looks).toEqual([['r-net-demo']]);
});

test('where rules are gone is looked first where all packets pass, and then everywhere; who takes them away again and again is followed once a second', async () => {
  const { clock, looks, rules } = await setUp();
  for (let time = 0; time < 20; time++) {
    rules(Buffer.concat([message(lost, 1, ours), message(end)]));
    clock.advance(100);
  }
  expect(looks).toEqual([crossings, crossings]);
  clock.advance(10_000);
  expect(looks).toEqual([crossings, crossings, crossings, undefined]);
});

test('what we change ourselves, or others in their tables, is no damage, and a single rule of ours is; messages come in any pieces', async () => {
  const { clock, looks, rules } = await setUp();
  rules(
    Buffer.concat([
      message(lost, 1, ours),
      message(made, 1, ours),
      message(lost, 1, 'firewall', 2),
      message(end, 0, '', 2),
    ]),
  );
  rules(Buffer.concat([signature, message(end)]));
  clock.advance(10_000);
  expect(looks).toEqual([]);
  for (const byte of Buffer.concat([message(made, 1, 'firewall'), message(ruleLost, 7, ours), message(end)]))
    rules(Buffer.of(byte));
  clock.advance(250);
  expect(looks).toEqual([crossings]);
});

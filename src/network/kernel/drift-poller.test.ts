import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { demoNetwork, knownNetworks } from '../../../test/support/network/plan.ts';
import { type NodePlan, planNode } from '../plan/plan.ts';
import { tunnelAddress } from '../plan/wireguard.ts';
import { Patrol } from './drift-poller.ts';
import { settingsOf } from './read-state.ts';

const plain = planNode(knownNetworks(demoNetwork()));

const keyOf = (letter: string) => `${letter.repeat(42)}A=`;
const encrypted = (...letters: readonly string[]) =>
  planNode({
    ...knownNetworks(
      demoNetwork({ peers: letters.map((letter) => ({ slot: 0, publicKey: keyOf(letter), node: '192.0.2.2' })) }),
    ),
    tunnels: [{ slot: 0, publicKey: keyOf('a'), keyFile: '/run/key', isSending: true }],
  });
const peer = (letter: string) => `${keyOf(letter)} ${tunnelAddress(keyOf(letter))}/128,`;

const LOCALNET = ' ipv4/conf/ruche.demo/route_localnet';
const REDIRECTS = 'r-net-demo ipv4/conf/all/send_redirects';
const BRIDGED = 'r-net-demo bridge/bridge-nf-call-iptables';

/** A patrol of a kernel that is as planned. Its `files` are by namespace and name; one that is made anew is another file. */
function setUp(plan: NodePlan) {
  const clock = new ManualClock();
  const files = new Map<string, { value: string }>();
  for (const [namespace, items] of plan)
    for (const { name, value } of settingsOf(items)) files.set(`${namespace} ${name}`, { value });
  const kernel = { open: 0, programs: 0, hasBridges: true, tunnels: async () => `4790 ${peer('y')}${peer('x')}\n` };
  const looks: (readonly string[])[] = [];
  const warnings: unknown[] = [];
  const opened = (path: string, file: { value: string }) => {
    kernel.open += 1;
    return { read: () => (files.get(path) === file ? file.value : undefined), close: () => void kernel.open-- };
  };
  const patrol = new Patrol({
    clock,
    log: { warn: (facts) => warnings.push(facts) },
    onDamage: (namespaces) => looks.push(namespaces),
    run: () => {
      kernel.programs += 1;
      return kernel.tunnels();
    },
    switches: {
      has: (directory) => directory !== 'bridge' || kernel.hasBridges,
      open: async (namespace, names) => {
        kernel.programs += 1;
        if (![...files.keys()].some((path) => path.startsWith(`${namespace} `))) throw new Error('no namespace');
        return new Map(
          names.flatMap((name) => {
            const file = files.get(`${namespace} ${name}`);
            return file === undefined ? [] : [[name, opened(`${namespace} ${name}`, file)] as const];
          }),
        );
      },
    },
  });
  const make = (next: NodePlan) => {
    patrol.expect(next);
    patrol.attend();
  };
  const pass = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      clock.advance(1_000);
      await turn();
    }
  };
  const write = (path: string, value: string) => Object.assign(files.get(path) ?? {}, { value });
  make(plan);
  return { patrol, clock, files, kernel, looks, warnings, make, pass, write };
}

test.each([
  [LOCALNET, '0', ''],
  [REDIRECTS, '1', 'r-net-demo'],
  [BRIDGED, '1', 'r-net-demo'],
])('a switch that is turned is damage within a second: %s', async (path, value, namespace) => {
  const { clock, looks, pass, write } = setUp(plain);
  await pass(3);
  write(path, value);
  clock.advance(1_000);
  expect(looks).toEqual([[namespace]]);
});

test('so is one that is turned before it was ever read', async () => {
  const { looks, pass, write } = setUp(plain);
  write(REDIRECTS, '1');
  await pass(1);
  expect(looks).toEqual([['r-net-demo']]);
});

test('one program for each namespace opens its switches, and none runs after that, also where the kernel lacks some', async () => {
  const { kernel, looks, make, pass } = setUp(plain);
  kernel.hasBridges = false;
  await pass(60);
  make(plain);
  await pass(60);
  expect([kernel.programs, looks]).toEqual([2, []]);
});

test('switches that come with a module are read from then on', async () => {
  const { kernel, looks, pass, write } = setUp(plain);
  kernel.hasBridges = false;
  write(BRIDGED, '1');
  await pass(3);
  expect(looks).toEqual([]);
  kernel.hasBridges = true;
  await pass(1);
  expect(looks).toEqual([['r-net-demo']]);
});

test('the switch of a device that is gone is not asked for until something was made, and then read again', async () => {
  const { files, kernel, looks, make, pass } = setUp(plain);
  await pass(1);
  files.delete(LOCALNET);
  await pass(60);
  expect([kernel.programs, looks]).toEqual([3, []]);
  files.set(LOCALNET, { value: '0' });
  make(plain);
  await pass(1);
  expect(looks).toEqual([['']]);
});

test('a namespace that can’t be entered is told of once, and holds up no other', async () => {
  const { files, looks, pass, warnings, write } = setUp(plain);
  for (const path of files.keys()) if (path.startsWith(' ')) files.delete(path);
  write(REDIRECTS, '1');
  await pass(1);
  expect(looks).toEqual([['r-net-demo']]);
  await pass(60);
  expect(warnings).toEqual([{ namespace: '', error: 'no namespace' }]);
});

test('so is a switch that can’t be read, which is tried again when something was made', async () => {
  const { files, kernel, looks, make, pass, warnings, write } = setUp(plain);
  await pass(1);
  Object.defineProperty(files.get(LOCALNET), 'value', {
    get() {
      throw new Error('ENOMEM');
    },
  });
  write(REDIRECTS, '1');
  await pass(1);
  expect(looks).toEqual([['r-net-demo']]);
  write(REDIRECTS, '0');
  await pass(60);
  expect(warnings).toEqual([{ namespace: '', name: LOCALNET.trim(), error: 'ENOMEM' }]);
  expect(kernel.open).toBe(files.size - 1);
  files.set(LOCALNET, { value: '0' });
  make(plain);
  await pass(1);
  expect(looks).toEqual([['r-net-demo'], ['']]);
});

test('a round that falls into a change is made when that is done', async () => {
  const { looks, pass, patrol, write } = setUp(plain);
  await pass(1);
  patrol.expect(plain);
  write(REDIRECTS, '1');
  await pass(5);
  expect(looks).toEqual([]);
  patrol.attend();
  expect(looks).toEqual([['r-net-demo']]);
});

test('files are closed when they are planned no more, and all at the end', async () => {
  const { files, kernel, make, pass, patrol } = setUp(plain);
  await pass(1);
  expect(kernel.open).toBe(files.size);
  make(planNode(knownNetworks(demoNetwork({ own: [] }))));
  await pass(1);
  expect(kernel.open).toBe(1);
  patrol.close();
  await pass(5);
  expect(kernel.open).toBe(0);
});

test('so are those that are being opened at the end', async () => {
  const { clock, kernel, pass, patrol } = setUp(plain);
  clock.advance(1_000);
  patrol.close();
  await pass(1);
  expect(kernel.open).toBe(0);
});

test('tunnels that are as planned are asked once a second, by one script', async () => {
  const { kernel, looks, pass } = setUp(encrypted('x', 'y'));
  await pass(1);
  const before = kernel.programs;
  await pass(10);
  expect([kernel.programs - before, looks]).toEqual([10, []]);
});

test.each([
  ['a peer is gone', async () => `4790 ${peer('x')}\n`],
  ['a stranger is a peer', async () => `4790 ${peer('x')}${peer('y')}${peer('z')}\n`],
  ['a peer has lost its address', async () => `4790 ${peer('x')}${keyOf('y')} (none),\n`],
  ['the port is another', async () => `5000 ${peer('x')}${peer('y')}\n`],
  ['nobody answers', () => Promise.reject(new Error('no namespace'))],
])('a tunnel is damaged where %s', async (_what, tunnels) => {
  const { kernel, looks, pass } = setUp(encrypted('x', 'y'));
  await pass(3);
  kernel.tunnels = tunnels;
  await pass(1);
  expect(looks).toEqual([['r-net-tunnels']]);
});

test('a tunnel that is slow to answer is asked once, holds up no switch, and may tell of what we changed meanwhile', async () => {
  const { kernel, looks, make, pass, write } = setUp(encrypted('x', 'y'));
  await pass(1);
  const answer = Promise.withResolvers<string>();
  kernel.tunnels = () => answer.promise;
  const before = kernel.programs;
  await pass(5);
  expect(kernel.programs - before).toBe(1);
  make(encrypted('x'));
  write(REDIRECTS, '1');
  await pass(1);
  const told = [...looks];
  answer.resolve(`4790 ${peer('x')}\n`);
  await turn();
  expect(told).toContainEqual(['r-net-demo']);
  expect(looks).toEqual(told);
});

import { inspect } from 'node:util';
import { describe, expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import {
  type NetworkFact,
  type NetworkId,
  type NodeId,
  networkFactKey,
  type PortConfig,
  type ServiceId,
  type TaskId,
} from '../model/index.ts';
import { NodeNetworks } from './node-networks.ts';
import type { OwnTunnel } from './plan/desired-state.ts';
import type { NodePlan } from './plan/plan.ts';

const Network = 'demo' as NetworkId;
const nodeId = 'node1' as NodeId;
const web = 'web1' as TaskId;

const network: NetworkFact = {
  Kind: 'network',
  Name: 'demo',
  Network,
  VxlanID: 4097,
  DataPathPort: 4789,
  Subnets: ['10.0.1.0/24'],
  Internal: false,
  Ingress: false,
};
const node: NetworkFact = { Kind: 'node', Network, ID: nodeId, Addresses: ['10.0.1.2/24'], DataPathAddr: '192.0.2.1' };
const task: NetworkFact = {
  Kind: 'task',
  Network,
  ID: web,
  NodeID: nodeId,
  ServiceID: 'web' as ServiceId,
  Addresses: ['10.0.1.3/24'],
  Interface: 0,
  Slot: 1,
  IsServing: false,
};

/** A node whose kernel notes the namespaces of each plan, and fails as long as `problem` says why. */
function setUp(tunnels: readonly OwnTunnel[] = [], lacksNft = false) {
  const clock = new ManualClock();
  const made: string[][] = [];
  const warnings: string[] = [];
  const kernel = {
    problem: '',
    /** That of the tunnels. */
    isPortTaken: false,
    hasLeft: false,
    leftOut: new Set<string>(),
    whyLeftOut: new Error('Unknown device type'),
    /** Unless another daemon has networks on the machine. */
    isOurs: true,
    /** What each change waits for. */
    busy: Promise.resolve(),
    /** The last plan of the machine's own namespace. */
    machine: '',
    linksUp: async () => undefined,
    runAll: async () => undefined,
    hasSandboxes: async () => kernel.hasLeft,
    noteNew: () => undefined,
    apply: async () => undefined,
    doubt: () => void made.push(['look']),
    async make(plan: NodePlan) {
      made.push([...plan.keys()].filter((name) => name !== ''));
      kernel.machine = inspect(plan.get(''), { depth: null });
      await kernel.busy;
      const links = [...plan.values()].flat().filter((item) => item.kind === 'link');
      if (kernel.isPortTaken && links.some(({ type }) => type === 'wireguard')) throw new Error('the port is taken');
      if (kernel.problem !== '') throw new Error(kernel.problem);
    },
  };
  const namespaces = { make: async (name: string) => `/run/netns/${name}`, remove: async () => undefined };
  const log = { warn: ({ error }: Readonly<Record<string, unknown>>) => void warnings.push(String(error)) };
  const done = async () => undefined;
  const keeper = { isThere: false, keep: done, keepPorts: async () => [], end: done, close: () => undefined };
  const hold = {
    take: done,
    isOurs: async () => kernel.isOurs,
    release: () => undefined,
    giveBack: done,
    closedLinks: [],
    forwardsForUs: false,
  };
  const watch = { namespaces: [], expect: () => undefined, attend: async () => undefined, close: () => undefined };
  const firewall = { isThere: false, open: done, remove: done, close: () => undefined };
  const promisedPorts = new Map<TaskId, readonly PortConfig[]>();
  const left = async () => ({ alone: new Map(), hostPorts: new Map(), promisedPorts });
  const tunnelKeys = { turn: async () => tunnels, tell: () => undefined };
  const shells = { namespaces, kernel, hold, watch, firewall, keeper, reached: () => [] };
  const own = { owner: 'r', publishAddresses: [], hasTproxy: async () => true, lacksNft };
  const networks = new NodeNetworks({ ...own, ...shells, left, tunnelKeys, clock, log });
  const know = (...facts: readonly NetworkFact[]) =>
    networks.know(new Map(facts.map((fact) => [networkFactKey(fact), fact])), nodeId);
  return { clock, made, warnings, kernel, networks, know, promisedPorts };
}

const { signal } = new AbortController();
const settle = () => new Promise<void>((resolve) => setImmediate(resolve));

test('before there is a task the kernel is left alone, and where another daemon has networks a task begins without a way out', async () => {
  const { kernel, know, made, networks, warnings } = setUp();
  know();
  kernel.isOurs = false;
  expect(await networks.prepare(web, [], [], signal)).toEqual({
    path: '/run/netns/r-web1',
    ports: [],
    addresses: [],
    networks: [],
  });
  await networks.release(web);
  expect(made).toEqual([]);
  expect(warnings).toHaveLength(1);
});

test('tasks that name no network are linked to their machine together, which stays ready for more until it leaves', async () => {
  const { clock, know, made, networks } = setUp();
  const ids = ['web1', 'web2', 'web3'].map((id) => id as TaskId);
  know();
  await settle();
  clock.advance(50);
  const places = await Promise.all(ids.map((id) => networks.prepare(id, [], [], signal)));
  await Promise.all(places.map(({ linked }) => linked));
  expect(made).toEqual([ids.map((id) => `r-${id}`)]);
  await Promise.all(ids.map((id) => networks.release(id)));
  clock.advance(50);
  await settle();
  expect(made.slice(1)).toEqual([[]]);
});

test('a node that has lost nft leaves the sandboxes of its tasks alone and says what to do, until it leaves', async () => {
  const { clock, kernel, know, made, networks, warnings } = setUp([], true);
  kernel.hasLeft = true;
  know(network, node, task);
  await expect(networks.joined(web, [], signal)).rejects.toMatchObject({ code: 'nft-gone' });
  clock.advance(1_000);
  await settle();
  expect(made).toEqual([]);
  expect(warnings).toEqual([expect.stringContaining('install nftables again')]);
  const left = networks.leave();
  clock.advance(1_000);
  await left;
  expect(made).toEqual([[]]);
});

test('a task that is left out hears so, and no other; it is tried again after half a minute', async () => {
  const { clock, kernel, know, made, networks, warnings } = setUp();
  know(network, node, task, { ...task, ID: 'web2' as TaskId, Addresses: ['10.0.1.4/24'] });
  kernel.leftOut.add('r-web1');
  const joined = networks.joined('web2' as TaskId, [Network], signal);
  await expect(networks.joined(web, [Network], signal)).rejects.toThrow('could not be set up: Unknown device type');
  await joined;
  expect(warnings).toHaveLength(1);
  clock.advance(30_050);
  await settle();
  expect(made.slice(1, 2)).toEqual([['look']]);
});

test('everything is looked at in time however often there is something to make', async () => {
  const { clock, kernel, know, made } = setUp();
  /** How often, within so many changes with 5 s between them. */
  const looksIn = async (changes: number) => {
    made.splice(0);
    for (let change = 0; change < changes; change++) {
      know(network, node, task);
      await settle();
      clock.advance(5_000);
      await settle();
    }
    return made.filter(([first]) => first === 'look').length;
  };
  expect(await looksIn(23)).toBe(0);
  expect(await looksIn(2)).toBe(1);
  kernel.leftOut.add('r-web1');
  expect(await looksIn(13)).toBe(2);
});

test('a task with a port of its node has a link to the machine without any network, as long as it is there', async () => {
  const { clock, know, made, networks } = setUp();
  know();
  await settle();
  clock.advance(50);
  const place = networks.prepare(web, [], [{ Protocol: 'tcp', TargetPort: 80 }], signal);
  // The machine chooses the port.
  await expect.poll(() => made).toHaveLength(1);
  const { ports, addresses } = await place;
  expect(addresses).toEqual(['169.254.0.2']);
  expect(ports).toEqual([{ Protocol: 'tcp', TargetPort: 80, PublishedPort: expect.any(Number) }]);
  await networks.release(web);
  clock.advance(50);
  await settle();
  expect(made).toEqual([['r-web1'], []]);
});

test('a task waits until its node is in its networks; what changes meanwhile is made together', async () => {
  const { clock, know, made, networks } = setUp();
  let path: string | undefined;
  void networks.prepare(web, [Network], [], signal).then((place) => {
    path = place.path;
  });
  know(network, task);
  await settle();
  expect(path).toBeUndefined();
  know(network, task, node);
  know(network, task, node);
  clock.advance(49);
  await settle();
  expect(made).toHaveLength(1);
  clock.advance(1);
  await settle();
  expect(made.at(-1)).toEqual(['r-net-demo', 'r-web1']);
  expect(path).toBe('/run/netns/r-web1');
  clock.advance(119_949);
  await settle();
  expect(made).toHaveLength(2);
  clock.advance(1);
  await settle();
  expect(made.slice(2)).toEqual([['look'], ['r-net-demo', 'r-web1']]);
});

test('who is given up while its networks are not there waits no longer: the node may never be told of them again', async () => {
  const { know, networks } = setUp();
  const giveUp = new AbortController();
  const place = networks.prepare(web, [Network], [], giveUp.signal);
  know(network, task);
  await settle();
  giveUp.abort(new Error('not wanted any more'));
  await expect(place).rejects.toThrow('not wanted any more');
  await expect(networks.prepare(web, [Network], [], giveUp.signal)).rejects.toThrow('not wanted any more');
});

test('where the kernel refuses, the task hears why, and it is tried again', async () => {
  const { clock, kernel, know, made, networks, warnings } = setUp();
  kernel.problem = 'nft is not there';
  know(network, task, node);
  await settle();
  expect(warnings).toEqual(['nft is not there']);
  const refused = networks.prepare(web, [Network], [], signal);
  await settle();
  clock.advance(1_000);
  await expect(refused).rejects.toThrow('nft is not there');
  kernel.problem = '';
  const joined = networks.prepare(web, [Network], [], signal);
  await settle();
  clock.advance(1_000);
  await joined;
  expect(made).toHaveLength(3);
});

test('what an earlier process left of networks goes, though there are none any more', async () => {
  const { kernel, know, made } = setUp();
  kernel.hasLeft = true;
  know();
  await settle();
  expect(made).toEqual([[]]);
});

test('what an earlier process made stays as it is until this one is told of its networks', async () => {
  const { kernel, know, made, networks } = setUp();
  kernel.hasLeft = true;
  const plans = () => made.filter(([first]) => first !== 'look');
  networks.place(new Map([['10.0.1.3', { namespace: 'r-c-1', interface: 0 }]]));
  const joined = networks.joined(web, [Network], signal);
  await settle();
  expect(plans()).toEqual([]);
  know(network, node, task);
  await joined;
  expect(plans()).toEqual([['r-net-demo', 'r-c-1']]);
});

test('a container whose start an earlier process asked for is led to by its ports as soon as it runs', async () => {
  const { clock, kernel, know, networks, promisedPorts } = setUp();
  promisedPorts.set(web, [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 40_123 }]);
  know(network, node, task);
  await settle();
  expect(kernel.machine).not.toContain('40123');
  networks.place(new Map([['10.0.1.3', { namespace: 'r-c-1', interface: 0 }]]));
  clock.advance(50);
  await settle();
  expect(kernel.machine).toContain('40123');
});

test('who leaves without having been told of networks takes away what an earlier process made', async () => {
  const { kernel, made, networks } = setUp();
  kernel.hasLeft = true;
  await networks.leave();
  expect(made).toEqual([[]]);
});

test('who leaves the cluster has none of its networks any more', async () => {
  const { clock, know, made, networks } = setUp();
  know(network, node);
  await settle();
  const left = networks.leave();
  clock.advance(50);
  await left;
  expect(made).toEqual([['r-net-demo'], []]);
  networks.close();
  clock.advance(30_000);
  // The machine is a node of another cluster now.
  know(network, node);
  await settle();
  expect(made.at(-1)).toEqual(['r-net-demo']);
  networks.close();
  clock.advance(30_000);
  await settle();
  expect(made).toHaveLength(3);
});

test('who leaves during a change waits for the next one, which takes all away', async () => {
  const { clock, kernel, know, made, networks } = setUp();
  const { promise, resolve: finish } = Promise.withResolvers<void>();
  kernel.busy = promise;
  know(network, node);
  await settle();
  const left = networks.leave().then(() => networks.close());
  finish();
  await settle();
  clock.advance(50);
  await left;
  expect(made).toEqual([['r-net-demo'], []]);
});

test('who asks hears when the kernel holds what was told before, however often that is tried', async () => {
  const { clock, kernel, know, networks } = setUp();
  kernel.problem = 'nft is not there';
  know(network, node);
  let isKnown = false;
  void networks.known().then(() => {
    isKnown = true;
  });
  await settle();
  expect(isKnown).toBe(false);
  kernel.problem = '';
  clock.advance(1_000);
  await settle();
  expect(isKnown).toBe(true);
  await networks.known();
});

describe('without a tunnel only what needs one is refused', () => {
  const secret = 'secret' as NetworkId;
  const other = 'other1' as TaskId;
  const facts: readonly NetworkFact[] = [
    network,
    node,
    task,
    { ...network, Network: secret, VxlanID: 4098, Encrypted: true },
    { ...node, Network: secret },
    { ...task, Network: secret, ID: other },
  ];
  const tunnel: OwnTunnel = { slot: 0, publicKey: `${'a'.repeat(42)}A=`, keyFile: '/key', isSending: true };
  /** What the task hears that needs a tunnel; the other one begins. */
  const refusal = async ({ networks, clock }: ReturnType<typeof setUp>) => {
    const [plain, encrypted] = [
      networks.prepare(web, [Network], [], signal),
      networks.prepare(other, [secret], [], signal),
    ];
    const said = encrypted.then(
      () => 'there',
      (error: unknown) => String(error),
    );
    await settle();
    clock.advance(50);
    await plain;
    return await said;
  };

  test('where the machine has no WireGuard', async () => {
    const world = setUp();
    world.know(...facts);
    expect(await refusal(world)).toContain('this node has no WireGuard');
  });

  test('where another program has its port, and as long as it has', async () => {
    const world = setUp([tunnel]);
    world.kernel.isPortTaken = true;
    world.know(...facts);
    expect(await refusal(world)).toContain('the port is taken');
    world.kernel.isPortTaken = false;
    const joined = world.networks.prepare(other, [secret], [], signal);
    await settle();
    world.clock.advance(5_000);
    await joined;
  });
});

import { inspect } from 'node:util';
import { describe, expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import {
  type EndpointRecord,
  endpointRecordKey,
  type NetworkId,
  type NodeId,
  type PortConfig,
  type ServiceId,
  type TaskId,
} from '../model/index.ts';
import { NodeNetworks } from './node-networks.ts';
import type { LocalTunnel } from './plan/desired-state.ts';
import type { NodePlan } from './plan/plan.ts';

const Network = 'demo' as NetworkId;
const nodeId = 'node1' as NodeId;
const web = 'web1' as TaskId;

const network: EndpointRecord = {
  Kind: 'network',
  Name: 'demo',
  Network,
  VxlanID: 4097,
  DataPathPort: 4789,
  Subnets: ['10.0.1.0/24'],
  Internal: false,
  Ingress: false,
};
const node: EndpointRecord = {
  Kind: 'node',
  Network,
  ID: nodeId,
  Addresses: ['10.0.1.2/24'],
  DataPathAddr: '192.0.2.1',
};
const task: EndpointRecord = {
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

/** Creates a node with a fake kernel that records the namespaces of each plan and fails while `failure` is set. */
function setUp(tunnels: readonly LocalTunnel[] = [], isNftMissing = false) {
  const clock = new ManualClock();
  const applied: string[][] = [];
  const warnings: string[] = [];
  const kernel = {
    failure: '',
    /** Whether another process is using the WireGuard port. */
    isPortInUse: false,
    hasLeftovers: false,
    excluded: new Set<string>(),
    exclusionCause: new Error('Unknown device type'),
    /** False if another daemon manages the host's networks. */
    ownsHost: true,
    /** Every change waits for this promise. */
    busy: Promise.resolve(),
    /** The last plan for the host namespace. */
    hostPlan: '',
    waitForLinksUp: async () => undefined,
    runAll: async () => undefined,
    hasSandboxes: async () => kernel.hasLeftovers,
    markCreated: () => undefined,
    apply: async () => undefined,
    /** The namespaces of each partial resync. */
    invalidated: [] as (readonly string[])[],
    invalidate(namespaces?: readonly string[]) {
      applied.push(['resync']);
      if (namespaces !== undefined) kernel.invalidated.push(namespaces);
    },
    async reconcile(plan: NodePlan) {
      applied.push([...plan.keys()].filter((name) => name !== ''));
      kernel.hostPlan = inspect(plan.get(''), { depth: null });
      await kernel.busy;
      const links = [...plan.values()].flat().filter((item) => item.kind === 'link');
      if (kernel.isPortInUse && links.some(({ type }) => type === 'wireguard')) throw new Error('port is in use');
      if (kernel.failure !== '') throw new Error(kernel.failure);
    },
  };
  const createdNamespaces: string[] = [];
  const create = async (name: string) => {
    createdNamespaces.push(name);
    return `/run/netns/${name}`;
  };
  const namespaces = { create, remove: async () => undefined };
  const log = { warn: ({ error }: Readonly<Record<string, unknown>>) => void warnings.push(String(error)) };
  const noop = async () => undefined;
  const netd = { mayBeRunning: false, configure: noop, bindPorts: async () => [], stop: noop, close: () => undefined };
  const hostLock = {
    acquire: noop,
    tryAcquire: async () => kernel.ownsHost,
    release: () => undefined,
    restoreForwarding: noop,
    isolatedLinks: [],
    isolatedIpv6Links: [],
    recordIpv6Forwarding: noop,
    ownsForwarding: false,
  };
  const watch = {
    namespaces: [] as string[],
    expect: () => undefined,
    resume: async () => undefined,
    close: () => undefined,
  };
  const firewall = { isPresent: false, open: noop, remove: noop, close: () => undefined };
  const recoveredPorts = new Map<TaskId, readonly PortConfig[]>();
  const loadAllocations = async () => ({ defaultBridgeAddresses: new Map(), hostPorts: new Map(), recoveredPorts });
  const tunnelKeys = { rotate: async () => tunnels, advertise: () => undefined };
  const fakes = {
    namespaces,
    kernel,
    hostLock,
    watch,
    firewall,
    netd,
    hostRoutes: () => [],
    externalLinks: () => [],
    probe: async () => true,
    resetter: { resetBalanced: async () => [], resetDirect: async () => [], resetRemoteEnds: noop },
  };
  const options = { owner: 'r', publishAddresses: [], hasTproxy: async () => true, isNftMissing };
  const networks = new NodeNetworks({ ...options, ...fakes, loadAllocations, tunnelKeys, clock, log });
  const setRecords = (...records: readonly EndpointRecord[]) =>
    networks.setRecords(new Map(records.map((record) => [endpointRecordKey(record), record])), nodeId);
  return { clock, applied, warnings, kernel, networks, setRecords, recoveredPorts, watch, createdNamespaces };
}

const { signal } = new AbortController();
const settle = () => new Promise<void>((resolve) => setImmediate(resolve));

test('leaves the kernel alone until there is a task, and starts a task without connectivity if another daemon manages the host', async () => {
  const { kernel, setRecords, applied, networks } = setUp();
  setRecords();
  kernel.ownsHost = false;
  expect(await networks.prepare(web, [], [], signal)).toEqual({
    path: '/run/netns/r-web1',
    ports: [],
    addresses: [],
    networks: [],
    warning: expect.stringContaining('no external connectivity'),
  });
  await networks.release(web);
  expect(applied).toEqual([]);
});

test('links tasks without networks in one pass and keeps the host configured after they are released', async () => {
  const { clock, setRecords, applied, networks } = setUp();
  const ids = ['web1', 'web2', 'web3'].map((id) => id as TaskId);
  setRecords();
  await settle();
  clock.advance(50);
  const sandboxes = await Promise.all(ids.map((id) => networks.prepare(id, [], [], signal)));
  await Promise.all(sandboxes.map(({ linked }) => linked));
  expect(applied).toEqual([ids.map((id) => `r-${id}`)]);
  await Promise.all(ids.map((id) => networks.release(id)));
  clock.advance(50);
  await settle();
  expect(applied.slice(1)).toEqual([[]]);
});

test('keeps existing sandboxes and logs a fix when nft is missing, until the node leaves', async () => {
  const { clock, kernel, setRecords, applied, networks, warnings } = setUp([], true);
  kernel.hasLeftovers = true;
  setRecords(network, node, task);
  await expect(networks.waitForJoin(web, [], signal)).rejects.toMatchObject({ code: 'nft-missing' });
  clock.advance(1_000);
  await settle();
  expect(applied).toEqual([]);
  expect(warnings).toEqual([expect.stringContaining('reinstall nftables')]);
  const leaving = networks.leave();
  clock.advance(1_000);
  await leaving;
  expect(applied).toEqual([[]]);
});

test('rejects only the excluded task and resyncs after 30 seconds', async () => {
  const { clock, kernel, setRecords, applied, networks, warnings } = setUp();
  setRecords(network, node, task, { ...task, ID: 'web2' as TaskId, Addresses: ['10.0.1.4/24'] });
  kernel.excluded.add('r-web1');
  const joined = networks.waitForJoin('web2' as TaskId, [Network], signal);
  await expect(networks.waitForJoin(web, [Network], signal)).rejects.toThrow(
    "failed to set up this node's networks: Unknown device type",
  );
  await joined;
  expect(warnings).toHaveLength(1);
  clock.advance(30_050);
  await settle();
  expect(applied.slice(1, 2)).toEqual([['resync']]);
});

test('resyncs on schedule even when changes are frequent', async () => {
  const { clock, kernel, setRecords, applied } = setUp();
  /** Counts the resyncs during this many changes, which are 5 seconds apart. */
  const countResyncs = async (changes: number) => {
    applied.splice(0);
    for (let change = 0; change < changes; change++) {
      setRecords(network, node, task);
      await settle();
      clock.advance(5_000);
      await settle();
    }
    return applied.filter(([first]) => first === 'resync').length;
  };
  expect(await countResyncs(23)).toBe(0);
  expect(await countResyncs(2)).toBe(1);
  kernel.excluded.add('r-web1');
  expect(await countResyncs(13)).toBe(2);
});

test('a periodic resync reads a few namespaces per pass, so that it does not delay endpoint changes', async () => {
  const { clock, kernel, setRecords, watch } = setUp();
  watch.namespaces = Array.from({ length: 25 }, (_, number) => `r-task${number}`);
  setRecords(network, node, task);
  for (const delayMs of [50, 120_000, 50, 50, 50, 50]) {
    await settle();
    clock.advance(delayMs);
  }
  expect(kernel.invalidated.map(({ length }) => length)).toEqual([10, 10, 5]);
  expect(kernel.invalidated.flat()).toEqual(watch.namespaces);
});

test('links a task that has a host port but no network to the host until it is released', async () => {
  const { clock, setRecords, applied, networks } = setUp();
  setRecords();
  await settle();
  clock.advance(50);
  const sandbox = networks.prepare(web, [], [{ Protocol: 'tcp', TargetPort: 80 }], signal);
  // The host chooses the port, which takes real I/O.
  await expect.poll(() => applied).toHaveLength(1);
  const { ports, addresses } = await sandbox;
  expect(addresses).toEqual(['169.254.0.2']);
  expect(ports).toEqual([{ Protocol: 'tcp', TargetPort: 80, PublishedPort: expect.any(Number) }]);
  await networks.release(web);
  clock.advance(50);
  await settle();
  expect(applied).toEqual([['r-web1'], []]);
});

test("waits until the node has joined the task's networks, and batches changes", async () => {
  const { clock, setRecords, applied, networks } = setUp();
  let path: string | undefined;
  void networks.prepare(web, [Network], [], signal).then((sandbox) => {
    path = sandbox.path;
  });
  setRecords(network, task);
  await settle();
  expect(path).toBeUndefined();
  setRecords(network, task, node);
  setRecords(network, task, node);
  clock.advance(49);
  await settle();
  expect(applied).toHaveLength(1);
  clock.advance(1);
  await settle();
  expect(applied.at(-1)).toEqual(['r-net-demo', 'r-web1']);
  expect(path).toBe('/run/netns/r-web1');
  clock.advance(119_949);
  await settle();
  expect(applied).toHaveLength(2);
  clock.advance(1);
  await settle();
  expect(applied.slice(2)).toEqual([['resync'], ['r-net-demo', 'r-web1']]);
});

test('stops waiting for networks when the signal aborts', async () => {
  const { setRecords, networks } = setUp();
  const controller = new AbortController();
  const sandbox = networks.prepare(web, [Network], [], controller.signal);
  setRecords(network, task);
  await settle();
  controller.abort(new Error('canceled'));
  await expect(sandbox).rejects.toThrow('canceled');
  await expect(networks.prepare(web, [Network], [], controller.signal)).rejects.toThrow('canceled');
});

test('reports a kernel error to the task and retries', async () => {
  const { clock, kernel, setRecords, applied, networks, warnings } = setUp();
  kernel.failure = 'nft not found';
  setRecords(network, task, node);
  await settle();
  expect(warnings).toEqual(['nft not found']);
  const rejected = networks.prepare(web, [Network], [], signal);
  await settle();
  clock.advance(1_000);
  await expect(rejected).rejects.toThrow('nft not found');
  kernel.failure = '';
  const joined = networks.prepare(web, [Network], [], signal);
  await settle();
  clock.advance(1_000);
  await joined;
  expect(applied).toHaveLength(3);
});

test('removes networks left by an earlier daemon even if the node has none now', async () => {
  const { kernel, setRecords, applied } = setUp();
  kernel.hasLeftovers = true;
  setRecords();
  await settle();
  expect(applied).toEqual([[]]);
});

test('changes nothing that an earlier daemon set up until the first records arrive', async () => {
  const { kernel, setRecords, applied, networks } = setUp();
  kernel.hasLeftovers = true;
  const plans = () => applied.filter(([first]) => first !== 'resync');
  networks.setContainers(new Map([['10.0.1.3', { namespace: 'r-c-1', interface: 0 }]]));
  const joined = networks.waitForJoin(web, [Network], signal);
  await settle();
  expect(plans()).toEqual([]);
  setRecords(network, node, task);
  await joined;
  expect(plans()).toEqual([['r-net-demo', 'r-c-1']]);
});

test("takes a container's namespace out of the plan as soon as the container is gone", async () => {
  const { clock, setRecords, applied, networks } = setUp();
  networks.setContainers(new Map([['10.0.1.3', { namespace: 'r-c-1', interface: 0 }]]));
  setRecords(network, node, task);
  await settle();
  expect(applied.at(-1)).toContain('r-c-1');
  networks.setContainers(new Map());
  clock.advance(50);
  await settle();
  expect(applied.at(-1)).toEqual(['r-net-demo', 'r-web1']);
});

test('creates only one namespace until a new network is set up, and then all the others', async () => {
  const { clock, setRecords, networks, createdNamespaces } = setUp();
  const ids = ['web1', 'web2', 'web3'] as TaskId[];
  const tasks = ids.map((ID, index) => ({ ...task, ID, Addresses: [`10.0.1.${index + 3}/24`] }));
  setRecords(network, ...tasks);
  const prepared = Promise.all(ids.map((id) => networks.prepare(id, [Network], [], signal)));
  await settle();
  expect(createdNamespaces).toEqual(['r-web1']);
  setRecords(network, node, ...tasks);
  for (let pass = 0; pass < 2; pass++) {
    clock.advance(50);
    await settle();
  }
  expect((await prepared).map(({ path }) => path)).toEqual(ids.map((id) => `/run/netns/r-${id}`));
});

test('forwards the host ports of a container that an earlier daemon started once it runs', async () => {
  const { clock, kernel, setRecords, networks, recoveredPorts } = setUp();
  recoveredPorts.set(web, [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 40_123 }]);
  setRecords(network, node, task);
  await settle();
  expect(kernel.hostPlan).not.toContain('40123');
  networks.setContainers(new Map([['10.0.1.3', { namespace: 'r-c-1', interface: 0 }]]));
  clock.advance(50);
  await settle();
  expect(kernel.hostPlan).toContain('40123');
});

test("removes an earlier daemon's networks when leaving before any records arrive", async () => {
  const { kernel, applied, networks } = setUp();
  kernel.hasLeftovers = true;
  await networks.leave();
  expect(applied).toEqual([[]]);
});

test('removes all networks when leaving the cluster', async () => {
  const { clock, setRecords, applied, networks } = setUp();
  setRecords(network, node);
  await settle();
  const leaving = networks.leave();
  clock.advance(50);
  await leaving;
  expect(applied).toEqual([['r-net-demo'], []]);
  networks.close();
  clock.advance(30_000);
  // The node has joined another cluster.
  setRecords(network, node);
  await settle();
  expect(applied.at(-1)).toEqual(['r-net-demo']);
  networks.close();
  clock.advance(30_000);
  await settle();
  expect(applied).toHaveLength(3);
});

test('waits for the next pass to remove all networks when leaving during a pass', async () => {
  const { clock, kernel, setRecords, applied, networks } = setUp();
  const { promise, resolve: finish } = Promise.withResolvers<void>();
  kernel.busy = promise;
  setRecords(network, node);
  await settle();
  const leaving = networks.leave().then(() => networks.close());
  finish();
  await settle();
  clock.advance(50);
  await leaving;
  expect(applied).toEqual([['r-net-demo'], []]);
});

test('resolves applied() only after a pass succeeds', async () => {
  const { clock, kernel, setRecords, networks } = setUp();
  kernel.failure = 'nft not found';
  setRecords(network, node);
  let isApplied = false;
  void networks.applied().then(() => {
    isApplied = true;
  });
  await settle();
  expect(isApplied).toBe(false);
  kernel.failure = '';
  clock.advance(1_000);
  await settle();
  expect(isApplied).toBe(true);
  await networks.applied();
});

describe('rejects only tasks on encrypted networks when there is no tunnel', () => {
  const secret = 'secret' as NetworkId;
  const other = 'other1' as TaskId;
  const records: readonly EndpointRecord[] = [
    network,
    node,
    task,
    { ...network, Network: secret, VxlanID: 4098, Encrypted: true },
    { ...node, Network: secret },
    { ...task, Network: secret, ID: other },
  ];
  const tunnel: LocalTunnel = { slot: 0, publicKey: `${'a'.repeat(42)}A=`, keyFile: '/key', isSending: true };
  /** Returns the error of the task that needs a tunnel, after the other task has started. */
  const encryptedTaskError = async ({ networks, clock }: ReturnType<typeof setUp>) => {
    const [plain, encrypted] = [
      networks.prepare(web, [Network], [], signal),
      networks.prepare(other, [secret], [], signal),
    ];
    const outcome = encrypted.then(
      () => 'there',
      (error: unknown) => String(error),
    );
    await settle();
    clock.advance(50);
    await plain;
    return await outcome;
  };

  test('when the host has no WireGuard', async () => {
    const world = setUp();
    world.setRecords(...records);
    expect(await encryptedTaskError(world)).toContain('encrypted networks require WireGuard');
  });

  test('while another process is using the WireGuard port', async () => {
    const world = setUp([tunnel]);
    world.kernel.isPortInUse = true;
    world.setRecords(...records);
    expect(await encryptedTaskError(world)).toContain('port is in use');
    world.kernel.isPortInUse = false;
    const joined = world.networks.prepare(other, [secret], [], signal);
    await settle();
    world.clock.advance(5_000);
    await joined;
  });
});

test('a task waits for a host port that the routing mesh has not released yet', async () => {
  const { clock, setRecords, networks } = setUp();
  const port = { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080 } as const;
  const service = { Kind: 'service', Network, ID: 'web' as ServiceId, VirtualIPs: [], Names: [] } as const;
  setRecords({ ...network, Ingress: true }, node, {
    ...service,
    Balance: 'source',
    Ports: [{ ...port, Mode: 'keep' }],
  });
  await settle();
  await expect(networks.publish(web, [port])).rejects.toMatchObject({ code: 'host-port-in-use' });
  const prepared = networks.prepare(web, [], [port], signal);
  await settle();
  setRecords();
  for (let step = 0; step < 3; step++) {
    clock.advance(50);
    await settle();
  }
  expect((await prepared).ports).toEqual([port]);
});

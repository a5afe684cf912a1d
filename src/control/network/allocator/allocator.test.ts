import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { globalWeb, toImage, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { randomCases } from '../../../../test/support/tier.ts';
import { ADDRESS_COOLDOWN_MS, type NetworkId, type ServiceSpec, type Task } from '../../../model/index.ts';

const inNetworks = (networks: readonly string[], overrides: Partial<ServiceSpec> = {}): Partial<ServiceSpec> => ({
  ...overrides,
  TaskTemplate: { ...overrides.TaskTemplate, Networks: networks.map((Target) => ({ Target })) },
});
const subnet = (...texts: readonly string[]) => ({ IPAM: { Config: texts.map((Subnet) => ({ Subnet })) } });
const publish = (...ports: ReadonlyArray<readonly [target: number, published?: number]>): Partial<ServiceSpec> => ({
  EndpointSpec: {
    Mode: 'vip',
    Ports: ports.map(([TargetPort, PublishedPort = 0]) => ({
      Protocol: 'tcp',
      TargetPort,
      ...(PublishedPort > 0 && { PublishedPort }),
      PublishMode: 'ingress',
    })),
  },
});
const addressesOf = (tasks: readonly Task[]) =>
  tasks.flatMap(({ NetworksAttachments = [] }) => NetworksAttachments.flatMap(({ Addresses }) => Addresses));

describe('networks', () => {
  test('skip a subnet that a bridge network uses', () => {
    const world = new World();
    world.createNetwork({ Name: 'lan', Driver: 'bridge', ...subnet('10.0.0.0/24') });
    world.settle();
    const { ID } = world.createNetwork({ Name: 'app' });
    world.settle();
    expect(world.network(ID).Allocated?.IPAM.Config?.[0]?.Subnet).toBe('10.0.1.0/24');
  });

  test('get subnets from the pool, gateways and VXLAN IDs in order', () => {
    const world = new World();
    const [a, b, c] = [
      world.createNetwork({ Name: 'ingress', Ingress: true }),
      world.createNetwork({ Name: 'b', ...subnet('10.54.0.0/24', '10.55.0.0/24') }),
      world.createNetwork({ Name: 'c', Options: { x: 'y' } }),
    ];
    world.settle();
    expect([a, b, c].map(({ ID }) => world.network(ID).Allocated)).toEqual([
      {
        IPAM: { Driver: 'default', Config: [{ Subnet: '10.0.0.0/24', Gateway: '10.0.0.1' }] },
        Options: { 'com.docker.network.driver.overlay.vxlanid_list': '4096' },
      },
      {
        IPAM: {
          Driver: 'default',
          Config: [
            { Subnet: '10.54.0.0/24', Gateway: '10.54.0.1' },
            { Subnet: '10.55.0.0/24', Gateway: '10.55.0.1' },
          ],
        },
        Options: { 'com.docker.network.driver.overlay.vxlanid_list': '4097,4098' },
      },
      {
        IPAM: { Driver: 'default', Config: [{ Subnet: '10.0.1.0/24', Gateway: '10.0.1.1' }] },
        Options: { x: 'y', 'com.docker.network.driver.overlay.vxlanid_list': '4099' },
      },
    ]);
  });

  test('wait for a subnet that is in use and report the conflict', () => {
    const world = new World();
    const first = world.createNetwork({ Name: 'a', ...subnet('10.50.0.0/24') });
    world.settle();
    const second = world.createNetwork({ Name: 'b', ...subnet('10.50.0.0/25') });
    world.settle();
    expect(world.network(second.ID).Internal.PendingReason).toBe('subnet 10.50.0.0/25 overlaps a subnet of network a');
    world.removeNetwork(first.ID);
    world.settle();
    expect(world.network(second.ID).Allocated?.IPAM.Config).toHaveLength(1);
    expect(world.network(second.ID).Internal.PendingReason).toBeUndefined();
  });

  test("skip subnets that overlap a node's addresses or routes, and report the overlap if the subnet was requested", () => {
    const world = new World();
    const node = world.addNode();
    const Ranges = [
      { Prefix: '10.0.0.0/23', Kind: 'route', Interface: 'tun0' },
      { Prefix: '10.0.3.7/32', Kind: 'address', Interface: 'eth0' },
    ] as const;
    world.changeNode(node.ID, (old) => ({ ...old, Description: { ...old.Description, Internal: { Ranges } } }));
    const own = world.createNetwork({ Name: 'a' });
    const requested = world.createNetwork({ Name: 'b', ...subnet('10.0.3.0/24') });
    const next = world.createNetwork({ Name: 'c' });
    world.settle();
    const subnetOf = (id: NetworkId) => world.network(id).Allocated?.IPAM.Config?.[0]?.Subnet;
    expect([subnetOf(own.ID), subnetOf(requested.ID), subnetOf(next.ID)]).toEqual([
      '10.0.2.0/24',
      undefined,
      '10.0.4.0/24',
    ]);
    expect(world.network(requested.ID).Internal.PendingReason).toBe(
      'subnet 10.0.3.0/24 overlaps address 10.0.3.7/32 of eth0 on node host1',
    );
    world.changeNode(node.ID, ({ Description: { Internal: _, ...Description } = {}, ...old }) => ({
      ...old,
      Description,
    }));
    world.settle();
    expect(subnetOf(requested.ID)).toBe('10.0.3.0/24');
  });

  test('support IPv4, IPv6 and dual stack', () => {
    const world = new World();
    world.addNode();
    const both = world.createNetwork({ Name: 'both', EnableIPv6: true });
    const ipv6Only = world.createNetwork({ Name: 'six', EnableIPv6: true, ...subnet('fd00:1::/64') });
    const { ID } = world.createService(web(2, inNetworks([both.ID, ipv6Only.ID])));
    world.run(5);
    const [ipv4 = {}, own = {}] = world.network(both.ID).Allocated?.IPAM.Config ?? [];
    expect([ipv4.Subnet, own.Gateway]).toEqual(['10.0.0.0/24', expect.stringMatching(/^fd[0-9a-f:]+::1$/)]);
    expect(world.network(ipv6Only.ID).Allocated?.IPAM.Config).toEqual([
      { Subnet: 'fd00:1::/64', Gateway: 'fd00:1::1' },
    ]);
    expect(world.service(ID).Endpoint?.VirtualIPs).toEqual([
      { NetworkID: both.ID, Addr: '10.0.0.2/24' },
      { NetworkID: both.ID, Addr: expect.stringMatching(/^fd[0-9a-f:]+::2\/64$/) },
      { NetworkID: ipv6Only.ID, Addr: 'fd00:1::2/64' },
    ]);
    const [task] = world.running(ID);
    expect(task?.NetworksAttachments).toEqual([
      { Network: both.ID, Addresses: ['10.0.0.3/24', expect.stringMatching(/^fd[0-9a-f:]+::3\/64$/)] },
      { Network: ipv6Only.ID, Addresses: ['fd00:1::3/64'] },
    ]);
  });
});

describe('tasks', () => {
  test('get an address in each network, as do their nodes', () => {
    const world = new World();
    const node = world.addNode();
    const network = world.createNetwork({ Name: 'net' });
    const { ID } = world.createService(web(3, inNetworks([network.ID])));
    world.run(5);
    expect(world.service(ID).Endpoint?.VirtualIPs).toEqual([{ NetworkID: network.ID, Addr: '10.0.0.2/24' }]);
    expect(addressesOf(world.running(ID))).toEqual(['10.0.0.3/24', '10.0.0.4/24', '10.0.0.5/24']);
    expect(world.node(node.ID).Internal.Attachments).toEqual([{ Network: network.ID, Addresses: ['10.0.0.6/24'] }]);
  });

  test('stay in state new with a reason until an address is released', () => {
    const world = new World();
    world.addNode();
    const network = world.createNetwork({ Name: 'small', ...subnet('10.1.0.0/29') });
    // Three addresses remain after the gateway, the VIP and the node's address.
    const { ID } = world.createService(web(3, inNetworks([network.ID])));
    world.run(5);
    expect(world.running(ID)).toHaveLength(3);
    world.updateService(ID, toReplicas(5));
    world.run(5);
    const waiting = world.live(ID).filter(({ Status }) => Status.State === 'new');
    expect(waiting.map(({ Status }) => Status)).toEqual(
      waiting.map(() => ({
        Timestamp: expect.any(String),
        State: 'new',
        Message: 'waiting for addresses and ports',
        Reason: 'allocation-pending',
        Err: 'no available IP addresses in network small (10.1.0.0/29): scale down, or move services to a network with a larger --subnet',
      })),
    );
    expect(waiting).toHaveLength(2);
    const [first] = world.running(ID);
    if (first !== undefined) world.agents.exit(first, 1);
    world.run(4);
    expect(world.running(ID)).toHaveLength(2);
    world.run(10);
    expect(world.running(ID)).toHaveLength(3);
    expect(world.running(ID).map(({ Status }) => Status.Err)).toEqual([undefined, undefined, undefined]);
  });

  test('wait for a network that has no subnet and report its reason', () => {
    const world = new World();
    world.addNode();
    const taken = world.createNetwork({ Name: 'a', ...subnet('10.50.0.0/24') });
    world.settle();
    const network = world.createNetwork({ Name: 'b', ...subnet('10.50.0.0/24') });
    const { ID } = world.createService(web(1, inNetworks([network.ID])));
    world.run(5);
    expect(world.tasks(ID)[0]?.Status).toMatchObject({
      State: 'new',
      Err: 'network b has no subnet: subnet 10.50.0.0/24 overlaps a subnet of network a',
    });
    world.removeNetwork(taken.ID);
    world.run(5);
    expect(world.running(ID)).toHaveLength(1);
  });

  test('are allocated immediately if they need no networks or ports', () => {
    const world = new World();
    world.addNode();
    world.createNetwork({ Name: 'net' });
    const { ID } = world.createService(web(2));
    world.settle();
    expect(world.entries).toBe(1);
    expect(world.tasks(ID).map(({ NetworksAttachments }) => NetworksAttachments)).toEqual([undefined, undefined]);
  });

  test('get no address or service VIP in a node-local network', () => {
    const world = new World();
    world.addNode();
    const network = world.createNetwork({ Name: 'mac', Driver: 'macvlan' });
    const { ID } = world.createService(web(1, inNetworks([network.ID])));
    world.run(5);
    expect(world.running(ID).map(({ NetworksAttachments }) => NetworksAttachments)).toEqual([
      [{ Network: network.ID, Addresses: [] }],
    ]);
    expect(world.service(ID).Endpoint?.VirtualIPs).toBeUndefined();
  });

  test('release their addresses for reuse after the cooldown', () => {
    const world = new World();
    world.addNode();
    const network = world.createNetwork({ Name: 'small', ...subnet('10.1.0.0/29') });
    const { ID } = world.createService(web(3, inNetworks([network.ID])));
    world.run(5);
    const before = new Set(addressesOf(world.running(ID)));
    world.removeService(ID);
    world.run(1);
    const other = world.createService({ ...web(3, inNetworks([network.ID])), Name: 'other' });
    // The invariant checks fail if an address is reused too early.
    world.run(ADDRESS_COOLDOWN_MS / 1000 + 2);
    expect(world.running(other.ID)).toHaveLength(3);
    expect(addressesOf(world.running(other.ID)).some((address) => before.has(address))).toBe(true);
  });

  test('cause their node to release its address when the last one in a network stops', () => {
    const world = new World();
    const node = world.addNode();
    const network = world.createNetwork({ Name: 'net' });
    const { ID } = world.createService(web(1, inNetworks([network.ID])));
    world.run(5);
    world.updateService(ID, toReplicas(0));
    world.run(3);
    expect(world.node(node.ID).Internal.Attachments).toMatchObject([{ IdleSince: expect.any(Number) }]);
    world.run(10);
    expect(world.node(node.ID).Internal.Attachments).toBeUndefined();
    world.updateService(ID, toReplicas(1));
    world.run(3);
    expect(world.node(node.ID).Internal.Attachments).toHaveLength(1);
  });
});

describe('services', () => {
  test('get sequential dynamic ports and keep them across updates', () => {
    const world = new World();
    world.addNode();
    world.createNetwork({ Name: 'ingress', Ingress: true });
    const a = world.createService({ ...web(1, publish([80], [81])), Name: 'a' });
    const b = world.createService({ ...web(1, publish([80])), Name: 'b' });
    world.settle();
    const portsOf = (id: typeof a.ID) => world.service(id).Endpoint?.Ports?.map(({ PublishedPort }) => PublishedPort);
    expect([portsOf(a.ID), portsOf(b.ID)]).toEqual([[30_000, 30_001], [30_002]]);
    world.updateService(a.ID, (spec) => ({ ...toImage('web:2')(spec), ...publish([81], [82], [83, 8080]) }));
    world.settle();
    expect(portsOf(a.ID)).toEqual([30_001, 30_003, 8080]);
    world.changeLeader();
    world.updateService(b.ID, (spec) => ({ ...spec, ...publish([80], [80]) }));
    world.settle();
    expect(portsOf(b.ID)).toEqual([30_002, 30_004]);
  });

  test('never get a dynamic port whose number is one of their fixed ports', () => {
    const world = new World();
    world.createNetwork({ Name: 'ingress', Ingress: true });
    const { ID } = world.createService(web(0, publish([80, 8080], [80], [81, 30_000])));
    world.settle();
    world.changeLeader();
    world.settle();
    expect(world.service(ID).Endpoint?.Ports?.map(({ PublishedPort }) => PublishedPort)).toEqual([
      8080, 30_001, 30_000,
    ]);
  });

  test('that publish ports join the ingress network, along with their tasks and all nodes', () => {
    const world = new World();
    const nodes = world.addNodes(2);
    const ingress = world.createNetwork({ Name: 'ingress', Ingress: true });
    const { ID } = world.createService(web(1, publish([80, 8080])));
    world.run(5);
    expect(world.service(ID).Endpoint).toMatchObject({
      Spec: { Mode: 'vip' },
      Ports: [{ PublishedPort: 8080 }],
      VirtualIPs: [{ NetworkID: ingress.ID }],
    });
    expect(world.running(ID)[0]?.NetworksAttachments).toMatchObject([{ Network: ingress.ID }]);
    expect(nodes.map((node) => world.node(node.ID).Internal.Attachments?.length)).toEqual([1, 1]);
  });

  test('wait for a port that is in use or a missing ingress network, and their tasks report the reason', () => {
    const world = new World();
    world.addNode();
    const a = world.createService({ ...web(1, publish([80, 8080])), Name: 'a' });
    world.run(2);
    expect(world.tasks(a.ID)[0]?.Status.Err).toBe('there is no ingress network');
    world.createNetwork({ Name: 'ingress', Ingress: true });
    world.run(5);
    expect(world.running(a.ID)).toHaveLength(1);
    const b = world.createService({ ...web(1, publish([80, 8080])), Name: 'b' });
    world.run(5);
    expect(world.tasks(b.ID)[0]?.Status.Err).toBe('port 8080/tcp is published by service a');
    world.removeService(a.ID);
    world.run(5);
    expect(world.running(b.ID)).toHaveLength(1);
  });

  test('have no endpoint if they are created in dnsrr mode without ports', () => {
    const world = new World();
    world.addNode();
    const network = world.createNetwork({ Name: 'net' });
    const { ID } = world.createService({ ...web(1, inNetworks([network.ID])), EndpointSpec: { Mode: 'dnsrr' } });
    world.run(5);
    expect(world.service(ID).Endpoint).toBeUndefined();
    expect(world.running(ID)[0]?.NetworksAttachments).toHaveLength(1);
  });

  test('have no VIP in dnsrr mode, and lose their endpoint when the network is detached', () => {
    const world = new World();
    world.addNode();
    const network = world.createNetwork({ Name: 'net' });
    const { ID } = world.createService(web(1, inNetworks([network.ID])));
    world.run(5);
    world.updateService(ID, (spec) => ({ ...spec, EndpointSpec: { Mode: 'dnsrr' } }));
    world.run(5);
    expect(world.service(ID).Endpoint).toEqual({ Spec: { Mode: 'dnsrr' } });
    world.updateService(ID, ({ TaskTemplate: { Networks: _, ...TaskTemplate } = {}, ...spec }) => ({
      ...spec,
      TaskTemplate,
    }));
    world.run(5);
    expect(world.service(ID).Endpoint).toBeUndefined();
    expect(world.running(ID)[0]?.NetworksAttachments).toBeUndefined();
  });
});

describe('a new leader', () => {
  // Found by the simulator, seed 32.
  test('does not reuse a released VIP before its cooldown expires', () => {
    const world = new World();
    world.addNode();
    const network = world.createNetwork({ Name: 'small', ...subnet('10.1.0.0/29') });
    const { ID } = world.createService(web(5, inNetworks([network.ID])));
    world.run(5);
    expect(world.live(ID).filter(({ Status }) => Status.State === 'new')).not.toEqual([]);
    world.updateService(ID, (spec) => ({ ...spec, EndpointSpec: { Mode: 'dnsrr' } }));
    world.changeLeader();
    // The invariant checks verify this on every commit.
    world.run(2);
  });

  test('does not allocate addresses that are in use or in cooldown', () => {
    for (let seed = 1; seed <= randomCases(12); seed++) runWithLeaderChanges(seed);
  });

  /**
   * Creates, updates and removes services in two small networks while leaders change and transactions are dropped. The
   * invariant checks detect double allocation.
   */
  function runWithLeaderChanges(seed: number): void {
    const random = new SeededRandom(seed);
    const world = new World(seed);
    world.addNodes(3);
    const networks = [
      world.createNetwork({ Name: 'ingress', Ingress: true }),
      world.createNetwork({ Name: 'a', ...subnet('10.1.0.0/27') }),
      world.createNetwork({ Name: 'b', ...subnet('10.2.0.0/28'), EnableIPv6: true }),
    ].map(({ ID }) => ID);
    world.shouldDrop = () => random.below(8) === 0;
    const createRandomService = (step: number) => {
      const spec = random.below(4) === 0 ? globalWeb() : web(1 + random.below(6));
      const named = { ...spec, Name: `s${step}` };
      const chosen = networks.slice(1).filter(() => random.below(2) === 0);
      const ports = random.below(2) === 0 ? publish([80], [81 + step, 9000 + step]) : {};
      world.createService({
        ...named,
        ...ports,
        TaskTemplate: { ...spec.TaskTemplate, ...inNetworks(chosen).TaskTemplate },
      });
    };
    for (let step = 0; step < 40; step++) {
      const services = [...world.view.list('service')];
      const service = services[random.below(services.length)];
      const roll = random.below(12);
      if (service === undefined || roll < 3) createRandomService(step);
      else if (roll < 5) world.removeService(service.ID);
      else if (roll < 7) world.updateService(service.ID, toImage(`web:${step}`));
      else if (roll < 9 && service.Spec.Mode?.Replicated !== undefined)
        world.updateService(service.ID, toReplicas(random.below(8)));
      else if (roll < 11) world.changeLeader();
      else for (const task of world.running(service.ID).slice(0, 2)) world.agents.exit(task, 1);
      world.run(random.below(4));
    }
    expectConvergenceAfterScaleDown(world);
  }

  function expectConvergenceAfterScaleDown(world: World): void {
    world.shouldDrop = () => false;
    for (const service of world.view.list('service')) {
      if (service.Spec.Mode?.Replicated !== undefined) world.updateService(service.ID, toReplicas(1));
    }
    world.run(60);
    for (const service of world.view.list('service')) {
      const expected = service.Spec.Mode?.Replicated === undefined ? 3 : 1;
      const waiting = world
        .live(service.ID)
        .filter(({ Status }) => Status.Err?.startsWith('no available IP addresses'));
      expect(world.running(service.ID).length + waiting.length).toBe(expected);
    }
  }
});

test('tasks that no node can run leave most addresses of the ingress network, and start once a node can', () => {
  const world = new World();
  const node = world.addNode();
  world.createNetwork({ Name: 'ingress', Ingress: true });
  const TaskTemplate = { Placement: { Constraints: ['node.labels.large==true'] } };
  const stuck = world.createService(web(200, { Name: 'stuck', TaskTemplate, ...publish([80]) }));
  world.run(5);
  world.changeLeader();
  world.run(5);
  expect(addressesOf(world.tasks(stuck.ID)).length).toBeLessThan(64);
  const other = world.createService(web(150, publish([80])));
  world.run(5);
  expect(world.running(other.ID)).toHaveLength(150);

  world.removeService(other.ID);
  world.changeNode(node.ID, (each) => ({ ...each, Spec: { ...each.Spec, Labels: { large: 'true' } } }));
  world.run(30 + ADDRESS_COOLDOWN_MS / 1_000);
  expect(world.running(stuck.ID)).toHaveLength(200);
});

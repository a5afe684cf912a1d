import type { Difference } from './difference.ts';

const neverAllocated = 'better: Docker takes what it never allocates (behaviour reference 16), and tasks wait for ever';
const local = 'networks of one machine are the engine’s; the embedded one has host and none, and none can be made yet';

/** Differences about networks, in whatever group. */
export const networkDifferences: readonly Difference[] = [
  {
    group: 'init',
    calls: ['networks list after init'],
    ours: [/^: 4 items expected, got 1$/],
    reason: 'without an engine there is ingress alone',
    mayAgree: true,
  },
  {
    group: 'init',
    calls: ['docker_gwbridge inspect'],
    ours: ['status: expected 200 got 404', 'message: expected undefined got "network docker_gwbridge not found"'],
    reason: 'traffic will leave by other ways: there is no docker_gwbridge',
  },
  {
    group: 'init',
    calls: ['ingress inspect scope=swarm verbose'],
    ours: [/^\.Status: extra \{"IPAM":\{"Subnets":\{"10\.0\.0\.0\/24":/],
    reason: 'better: verbose tells how many addresses are left, as API 1.52 does',
  },
  {
    group: 'networks',
    calls: ['network inspect overlay verbose'],
    ours: [/^\.Status: extra \{"IPAM":\{"Subnets":\{"10\.0\.1\.0\/24":/],
    reason: 'better: verbose tells how many addresses are left, as API 1.52 does',
  },
  {
    group: 'networks',
    calls: ['network create: encrypted'],
    ours: [/^\.Warning: expected "" got "services on this network wait until a node has WireGuard: /],
    reason: 'better: where no node can encrypt, who makes such a network is told so',
    mayAgree: true,
  },
  {
    group: 'networks',
    calls: ['network create: bridge scope swarm'],
    ours: [/^\.Warning: expected "" got "services on this network wait until a node has the driver bridge"$/],
    reason: 'honest: the built-in engine has no such driver',
    mayAgree: true,
  },
  {
    group: 'service-create',
    calls: ['service inspect: ports bad protocol'],
    ours: [/^\.Endpoint\.(Spec\.(Mode|Ports)|Ports|VirtualIPs): missing$/],
    reason: 'asked for at once after its creation, before the leader has given it addresses: a few milliseconds',
    mayAgree: true,
  },
  {
    group: 'networks',
    calls: ['network create: overlapping subnet', 'network create: same subnet twice in one'],
    ours: [/^status: expected 201 got 4(00|09)$/, /^message: expected undefined got ".*overlap/],
    reason: neverAllocated,
  },
  {
    group: 'networks',
    calls: ['network inspect overlapping', 'network inspect same subnet twice'],
    ours: ['status: expected 200 got 404', /^message: expected undefined got "network ov[cd] not found"$/],
    reason: neverAllocated,
  },
  {
    group: 'networks',
    calls: ['network inspect ipv6'],
    ours: ['.IPAM.Config: 1 items expected, got 2'],
    reason: 'better: a network that shall have IPv6 gets an IPv6 subnet from the cluster; Docker gives IPv4 alone',
  },
  {
    group: 'networks',
    calls: ['network create: driver unknown', 'network create: config-only overlay'],
    ours: [/^status: expected \d+ got 501$/, /^message: .* got ".*is not implemented yet"$/],
    reason: local,
    mayAgree: true,
  },
  {
    group: 'networks',
    calls: ['network create: config-from'],
    ours: [/^status: expected 201 got 400$/, /^message: .* leave out --config-from"$/],
    reason: 'better: Docker takes it for an overlay network, and does nothing with it',
  },
  {
    group: 'networks',
    calls: [/^networks list: (scope (swarm|local)|driver overlay|type (custom|builtin)|dangling true)$/],
    ours: [/^: \d+ items expected, got \d+$/],
    reason: `${neverAllocated}: three less of the swarm; ${local}`,
    mayAgree: true,
  },
  {
    group: 'networks',
    calls: ['network prune with swarm networks'],
    ours: [': 15 items expected, got 12'],
    reason: neverAllocated,
  },
  {
    group: 'networks',
    calls: ['network inspect in use verbose'],
    ours: [
      /^\.Containers\.(<id64>|lb-ova)\.EndpointID: /,
      /^\.Services\.onnet\.Tasks\.0\.EndpointID: /,
      /^\.Status: extra /,
    ],
    reason: 'ends of containers have no ids; the use of addresses is told',
  },
  {
    group: 'networks',
    calls: ['network connect: not attachable'],
    ours: [
      'status: expected 404 got 501',
      /^message: expected "No such container: nosuch" got "(connecting containers|networks of one machine)/,
    ],
    reason: 'containers of the embedded engine can not be connected to networks by hand yet',
    mayAgree: true,
  },
];

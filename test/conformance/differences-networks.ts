import type { Difference } from './difference.ts';

const neverAllocatedReason =
  'improvement: Docker accepts networks that it can never allocate, and their tasks stay pending forever';
const localNetworksReason =
  'local networks belong to the engine; the embedded engine has only host and none, and cannot create others yet';

/** Network-related differences in all groups. */
export const networkDifferences: readonly Difference[] = [
  {
    group: 'init',
    calls: ['networks list after init'],
    expectedMismatches: [/^: 4 items expected, got 1$/],
    reason: 'without an engine, only the ingress network exists',
    mayMatch: true,
  },
  {
    group: 'init',
    calls: ['docker_gwbridge inspect'],
    expectedMismatches: [
      'status: expected 200 got 404',
      'message: expected undefined got "network docker_gwbridge not found"',
    ],
    reason: 'Ruche routes outbound traffic without docker_gwbridge',
  },
  {
    group: 'init',
    calls: ['ingress inspect scope=swarm verbose'],
    expectedMismatches: [/^\.Status: extra \{"IPAM":\{"Subnets":\{"10\.0\.0\.0\/24":/],
    reason: 'improvement: verbose output reports the number of free addresses, as API 1.52 does',
  },
  {
    group: 'networks',
    calls: ['network inspect overlay verbose'],
    expectedMismatches: [/^\.Status: extra \{"IPAM":\{"Subnets":\{"10\.0\.1\.0\/24":/],
    reason: 'improvement: verbose output reports the number of free addresses, as API 1.52 does',
  },
  {
    group: 'networks',
    calls: ['network create: no name', 'network create: empty object'],
    expectedMismatches: ['status: expected 500 got 400'],
    reason: 'improvement: an invalid name is an error of the client',
  },
  {
    group: 'networks',
    calls: ['network create: encrypted'],
    expectedMismatches: [
      /^\.Warning: expected "" got "tasks on this network will stay pending until a node has WireGuard; /,
    ],
    reason: 'improvement: Ruche warns if no node supports encryption',
    mayMatch: true,
  },
  {
    group: 'networks',
    calls: ['network create: bad scope', 'network create: attachable internal'],
    expectedMismatches: [/^\.Warning: expected "" got "(unknown scope|these options have no effect)/],
    reason: 'improvement: Ruche warns about settings that Docker ignores',
  },
  {
    group: 'networks',
    calls: ['network create: bridge scope swarm'],
    expectedMismatches: [
      /^\.Warning: expected "" got "tasks on this network will stay pending until a node has the driver bridge"$/,
    ],
    reason: 'Ruche warns that the embedded engine does not have this driver',
    mayMatch: true,
  },
  {
    group: 'service-create',
    calls: ['service inspect: ports bad protocol'],
    expectedMismatches: [/^\.Endpoint\.(Spec\.(Mode|Ports)|Ports|VirtualIPs): missing$/],
    reason: 'the request may arrive in the few milliseconds between creation and address allocation by the leader',
    mayMatch: true,
  },
  {
    group: 'networks',
    calls: ['network create: overlapping subnet', 'network create: same subnet twice in one'],
    expectedMismatches: [/^status: expected 201 got 4(00|09)$/, /^message: expected undefined got ".*overlap/],
    reason: neverAllocatedReason,
  },
  {
    group: 'networks',
    calls: ['network inspect overlapping', 'network inspect same subnet twice'],
    expectedMismatches: [
      'status: expected 200 got 404',
      /^message: expected undefined got "network ov[cd] not found"$/,
    ],
    reason: neverAllocatedReason,
  },
  {
    group: 'networks',
    calls: ['network inspect ipv6'],
    expectedMismatches: ['.IPAM.Config: 1 items expected, got 2'],
    reason: 'improvement: an IPv6-enabled network gets an IPv6 subnet from the cluster; Docker allocates only IPv4',
  },
  {
    group: 'networks',
    calls: ['network create: driver unknown', 'network create: config-only overlay'],
    expectedMismatches: [/^status: expected \d+ got 501$/, /^message: .* got ".*is not implemented yet"$/],
    reason: localNetworksReason,
    mayMatch: true,
  },
  {
    group: 'networks',
    calls: ['network create: config-from'],
    expectedMismatches: [
      /^status: expected 201 got 400$/,
      /^message: .* --config-from is not supported for overlay networks"$/,
    ],
    reason: 'improvement: Docker accepts this option for an overlay network and ignores it',
  },
  {
    group: 'networks',
    calls: [/^networks list: (scope (swarm|local)|driver overlay|type (custom|builtin)|dangling true)$/],
    expectedMismatches: [/^: \d+ items expected, got \d+$/],
    reason: `${neverAllocatedReason}, so Ruche has three fewer swarm networks; ${localNetworksReason}`,
    mayMatch: true,
  },
  {
    group: 'networks',
    calls: ['networks list: name substring'],
    expectedMismatches: [': 0 items expected, got 1'],
    reason: 'improvement: the name filter matches any part of a name, as Docker documents and does for local networks',
  },
  {
    group: 'networks',
    calls: ['network prune with swarm networks'],
    expectedMismatches: [': 15 items expected, got 12'],
    reason: neverAllocatedReason,
  },
  {
    group: 'networks',
    calls: ['network inspect in use verbose'],
    expectedMismatches: [
      /^\.Containers\.(<id64>|lb-ova)\.EndpointID: /,
      /^\.Services\.onnet\.Tasks\.0\.EndpointID: /,
      /^\.Status: extra /,
    ],
    reason: 'container endpoints have no IDs, and Ruche also reports address usage',
  },
  {
    group: 'networks',
    calls: ['network connect: not attachable'],
    expectedMismatches: [
      'status: expected 404 got 501',
      /^message: expected "No such container: nosuch" got "(manually connecting containers|managing local networks)/,
    ],
    reason: 'the embedded engine cannot connect containers to networks manually yet',
    mayMatch: true,
  },
];

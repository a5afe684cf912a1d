import { macOf } from '../../src/model/index.ts';

/** As far as the API's answers are read here. */
export interface ShownNetwork {
  readonly Id: string;
  readonly Ingress: boolean;
  readonly Options: Readonly<Record<string, string>> | null;
  readonly IPAM: { readonly Config: ReadonlyArray<{ readonly Subnet: string }> | null };
}
export interface ShownPort {
  readonly Protocol: string;
  readonly PublishedPort?: number;
  readonly PublishMode: string;
}
export interface ShownService {
  readonly ID: string;
  readonly Endpoint?: {
    readonly Ports?: readonly ShownPort[];
    readonly VirtualIPs?: ReadonlyArray<{ readonly NetworkID: string; readonly Addr: string }>;
  };
}
export interface ShownTask {
  readonly ID: string;
  readonly ServiceID: string;
  readonly NodeID: string;
  readonly Status: { readonly PortStatus?: { readonly Ports?: readonly ShownPort[] } };
  readonly NetworksAttachments?: ReadonlyArray<{
    readonly Network: { readonly ID: string };
    readonly Addresses: readonly string[];
  }>;
}
export interface SwarmHost {
  readonly nodeId: string;
  readonly address: string;
  /** By `heldBy`. */
  readonly held: readonly string[];
}

/** A swarm in which nothing is under way. */
export interface SwarmAtRest {
  readonly networks: readonly ShownNetwork[];
  readonly services: readonly ShownService[];
  /** Those that run. */
  readonly tasks: readonly ShownTask[];
  readonly hosts: readonly SwarmHost[];
}

/** The lines of `heldBy` that are expected one by one: all that comes and goes with tasks, services, networks and nodes. */
const FORETOLD = [
  /^\S+ (namespace|forwarding|backend|peer)\b/,
  /^(?!net-tunnels|machine link eth0)\S+ link /,
  /^\S+ address (br0|eth\d+) (?!198\.18\.|169\.254\.)/,
  /^\S+ neighbour (vx0|br0) /,
  /^\S+ element \w+ (tasks|published|services[46]|members4) /,
  /^machine element inet host_ports /,
];

/** Those of them that `expectedOf` tells of, without what nobody can know: the keys behind addresses in tunnels, and names of chains for ports. */
export function foretold(held: readonly string[]): readonly string[] {
  return held
    .filter((line) => FORETOLD.some((pattern) => pattern.test(line)))
    .map((line) => line.replace(/ to fd\S+$/, ' to a tunnel').replace(/( host_ports \w+ \d+) .*/, '$1'))
    .sort();
}

/** What a host has to hold by the API's answers, worked out without the daemon's plan. Sorted. */
export function expectedOf(swarm: SwarmAtRest, host: SwarmHost): readonly string[] {
  const networks = swarm.networks.filter((network) => membersOf(swarm, network).includes(host));
  const peers = new Set(networks.filter(isEncrypted).flatMap((network) => membersOf(swarm, network)));
  const others = [...peers].filter((other) => other !== host);
  const tasks = swarm.tasks.filter(({ NodeID }) => NodeID === host.nodeId);
  const members = new Set(networks.flatMap((network) => knownTo(swarm, host, network)));
  return [
    'machine namespace',
    ...[...members].map(({ address }) => `machine element inet members4 ${address}`),
    ...swarm.services.flatMap(meshPorts).map((port) => `machine element inet published ${keyOf(port)}`),
    ...networks.flatMap((network) => sandboxLines(swarm, host, network)),
    ...(peers.size > 0 ? ['net-tunnels namespace'] : []),
    ...others.map(({ address }) => `net-tunnels peer ${address}:4790`),
    ...tasks.flatMap((task) => taskLines(swarm, task)),
  ].sort();
}

function membersOf(swarm: SwarmAtRest, network: ShownNetwork): readonly SwarmHost[] {
  if (network.Ingress) return swarm.services.flatMap(meshPorts).length > 0 ? swarm.hosts : [];
  return swarm.hosts.filter((host) => tasksIn(swarm, host, network).length > 0);
}

/** With itself. Two nodes without tasks in the network of published ports have nothing to say to each other. */
function knownTo(swarm: SwarmAtRest, host: SwarmHost, network: ShownNetwork): readonly SwarmHost[] {
  const hasTasks = (one: SwarmHost) => tasksIn(swarm, one, network).length > 0;
  return membersOf(swarm, network).filter((other) => other === host || hasTasks(host) || hasTasks(other));
}

function tasksIn({ tasks }: SwarmAtRest, { nodeId }: SwarmHost, { Id }: ShownNetwork): readonly ShownTask[] {
  return tasks.filter((task) => task.NodeID === nodeId && addressesOf(task, Id).length > 0);
}

function sandboxLines(swarm: SwarmAtRest, host: SwarmHost, network: ShownNetwork): readonly string[] {
  const vips = swarm.services.flatMap((service) => vipsOf(service, network.Id));
  const remote = knownTo(swarm, host, network)
    .filter((other) => other !== host)
    .flatMap((other) => {
      const gateway = ownAddresses(other, network);
      const ofTasks = tasksIn(swarm, other, network).map((task) => addressesOf(task, network.Id));
      return [
        ...[gateway, ...ofTasks].flatMap((addresses) => [
          `forwarding ${macOf(addresses)} to ${isEncrypted(network) ? 'a tunnel' : other.address}`,
          `forwarding ${macOf(addresses)} behind vx0`,
          ...addresses.map((address) => `neighbour vx0 ${bare(address)} ${macOf(addresses)}`),
        ]),
        ...(network.Ingress ? [gateway, ...ofTasks].flat() : []).map(
          (address) => `neighbour br0 ${bare(address)} ${macOf(gateway)}`,
        ),
      ];
    });
  const lines = [
    ...['namespace', 'link br0', 'link gw', 'link vx0 in br0'],
    ...ownAddresses(host, network).map((address) => `address br0 ${address}`),
    ...vips.map((vip) => `address br0 ${vip}/${familyOf(vip) === 4 ? 32 : 128}`),
    ...tasksIn(swarm, host, network).flatMap(({ ID }) => [
      `link ${linkName(`t${ID}`)} in br0`,
      `element bridge tasks ${linkName(`t${ID}`)} from_${ID}`,
    ]),
    ...remote,
    ...(network.Ingress ? meshLines(swarm, network) : balancerLines(swarm, network.Id)),
  ];
  return [`machine link ${linkName(`ruche.${network.Id}`)}`, ...lines.map((line) => `net-${network.Id} ${line}`)];
}

/** The API does not tell those of a worker: the first of each subnet on its bridge is taken, and all other hosts have to agree with it. */
function ownAddresses({ held }: SwarmHost, { Id, IPAM }: ShownNetwork): readonly string[] {
  const onBridge = held.filter((line) => line.startsWith(`net-${Id} address br0 `));
  return (IPAM.Config ?? []).map(({ Subnet }) => {
    const line = onBridge.find((one) => one.endsWith(Subnet.slice(Subnet.indexOf('/'))));
    return line?.split(' ').at(-1) ?? Subnet;
  });
}

function meshLines(swarm: SwarmAtRest, { Id }: ShownNetwork): readonly string[] {
  return swarm.services.flatMap((service) =>
    meshPorts(service).flatMap((port) => {
      const chain = `port_${port.Protocol}_${port.PublishedPort}`;
      return [
        `element inet published ${keyOf(port)} ${chain}`,
        ...backendsOf(swarm, service, Id).map((address) => `backend inet ${chain} ${address}`),
      ];
    }),
  );
}

function balancerLines(swarm: SwarmAtRest, networkId: string): readonly string[] {
  return swarm.services.flatMap((service) =>
    vipsOf(service, networkId).flatMap((vip) => {
      const chain = `to_${networkId}_${service.ID}_${familyOf(vip)}`;
      const backends = backendsOf(swarm, service, networkId).filter((one) => familyOf(one) === familyOf(vip));
      return [
        `element inet services${familyOf(vip)} ${vip} ${chain}`,
        ...backends.map((address) => `backend inet ${chain} ${address}`),
      ];
    }),
  );
}

function taskLines(swarm: SwarmAtRest, { ID, NetworksAttachments = [], Status }: ShownTask): readonly string[] {
  const isIngress = (id: string) => swarm.networks.some(({ Id, Ingress }) => Id === id && Ingress);
  const lines = NetworksAttachments.flatMap(({ Network, Addresses }, at) => [
    `link eth${at}`,
    ...Addresses.map((address) => `address eth${at} ${address}`),
    ...(isIngress(Network.ID) ? [] : balancerLines(swarm, Network.ID)),
  ]);
  return [
    ...['namespace', ...lines].map((line) => `${ID} ${line}`),
    ...(NetworksAttachments.length === 0 ? [`${ID} link eth0`, `machine link ${linkName(`ruche._${ID}`)}`] : []),
    ...(Status.PortStatus?.Ports ?? []).map((port) => `machine element inet host_ports ${keyOf(port)}`),
  ];
}

function backendsOf({ tasks }: SwarmAtRest, { ID }: ShownService, networkId: string): readonly string[] {
  return tasks.flatMap((task) => (task.ServiceID === ID ? addressesOf(task, networkId).map(bare) : []));
}

function vipsOf({ Endpoint }: ShownService, networkId: string): readonly string[] {
  return (Endpoint?.VirtualIPs ?? []).flatMap(({ NetworkID, Addr }) => (NetworkID === networkId ? bare(Addr) : []));
}

function meshPorts({ Endpoint }: ShownService): readonly ShownPort[] {
  return (Endpoint?.Ports ?? []).filter(({ PublishMode }) => PublishMode === 'ingress');
}

function addressesOf({ NetworksAttachments = [] }: ShownTask, networkId: string): readonly string[] {
  return NetworksAttachments.find(({ Network }) => Network.ID === networkId)?.Addresses ?? [];
}

const isEncrypted = ({ Options }: ShownNetwork) => Options?.encrypted !== undefined;
const keyOf = ({ Protocol, PublishedPort }: ShownPort) => `${Protocol} ${PublishedPort}`;
const bare = (address: string) => address.replace(/\/\d+$/, '');
const familyOf = (address: string) => (address.includes(':') ? 6 : 4);
/** The kernel takes 15 characters. */
const linkName = (name: string) => name.slice(0, 15);

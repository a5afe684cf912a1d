import { deriveMac } from '../../src/model/index.ts';

/** The fields of the API responses that this module reads. */
export interface ApiNetwork {
  readonly Id: string;
  readonly Ingress: boolean;
  readonly Options: Readonly<Record<string, string>> | null;
  readonly IPAM: { readonly Config: ReadonlyArray<{ readonly Subnet: string }> | null };
}
export interface ApiPort {
  readonly Protocol: string;
  readonly PublishedPort?: number;
  readonly PublishMode: string;
}
export interface ApiService {
  readonly ID: string;
  readonly Endpoint?: {
    readonly Ports?: readonly ApiPort[];
    readonly VirtualIPs?: ReadonlyArray<{ readonly NetworkID: string; readonly Addr: string }>;
  };
}
export interface ApiTask {
  readonly ID: string;
  readonly ServiceID: string;
  readonly NodeID: string;
  readonly Status: { readonly PortStatus?: { readonly Ports?: readonly ApiPort[] } };
  readonly NetworksAttachments?: ReadonlyArray<{
    readonly Network: { readonly ID: string };
    readonly Addresses: readonly string[];
  }>;
}
export interface SwarmHost {
  readonly nodeId: string;
  readonly address: string;
  /** The result of `dumpKernelState`. */
  readonly kernelState: readonly string[];
}

/** The state of a swarm that has converged. */
export interface ConvergedSwarm {
  readonly networks: readonly ApiNetwork[];
  readonly services: readonly ApiService[];
  /** Running tasks only. */
  readonly tasks: readonly ApiTask[];
  readonly hosts: readonly SwarmHost[];
}

/**
 * Patterns for the kernel state lines that are compared exactly: everything that depends on tasks, services, networks
 * and nodes.
 */
const PREDICTABLE_PATTERNS = [
  /^\S+ (namespace|forwarding|backend|peer)\b/,
  /^(?!net-tunnels|host link eth0)\S+ link /,
  /^\S+ address (br0|eth\d+) (?!198\.18\.|169\.254\.)/,
  /^\S+ neighbor (vx0|br0) /,
  /^\S+ element \w+ (tasks|published|services[46]|members4) /,
  /^host element inet host_ports /,
];

/**
 * Returns the lines that `expectedKernelState` predicts, without the unpredictable parts: key-derived tunnel addresses
 * and the destinations of host ports.
 */
export function predictableLines(kernelState: readonly string[]): readonly string[] {
  return kernelState
    .filter((line) => PREDICTABLE_PATTERNS.some((pattern) => pattern.test(line)))
    .map((line) => line.replace(/ to fd\S+$/, ' to a tunnel').replace(/( host_ports \w+ \d+) .*/, '$1'))
    .sort();
}

/**
 * Returns the sorted kernel state that a host must have. It is derived from API responses, independently of the
 * daemon's plan.
 */
export function expectedKernelState(swarm: ConvergedSwarm, host: SwarmHost): readonly string[] {
  const networks = swarm.networks.filter((network) => membersOf(swarm, network).includes(host));
  const peers = new Set(networks.filter(isEncrypted).flatMap((network) => membersOf(swarm, network)));
  const others = [...peers].filter((other) => other !== host);
  const tasks = swarm.tasks.filter(({ NodeID }) => NodeID === host.nodeId);
  const members = new Set(networks.flatMap((network) => peersOf(swarm, host, network)));
  return [
    'host namespace',
    ...[...members].map(({ address }) => `host element inet members4 ${address}`),
    ...swarm.services.flatMap(meshPorts).map((port) => `host element inet published ${portKey(port)}`),
    ...networks.flatMap((network) => sandboxLines(swarm, host, network)),
    ...(peers.size > 0 ? ['net-tunnels namespace'] : []),
    ...others.map(({ address }) => `net-tunnels peer ${address}:4790`),
    ...tasks.flatMap(taskLines),
  ].sort();
}

function membersOf(swarm: ConvergedSwarm, network: ApiNetwork): readonly SwarmHost[] {
  if (network.Ingress) return swarm.services.flatMap(meshPorts).length > 0 ? swarm.hosts : [];
  return swarm.hosts.filter((host) => tasksIn(swarm, host, network).length > 0);
}

/**
 * Returns the hosts that `host` knows in a network, including itself. Two nodes without tasks in the ingress network do
 * not peer.
 */
function peersOf(swarm: ConvergedSwarm, host: SwarmHost, network: ApiNetwork): readonly SwarmHost[] {
  const hasTasks = (candidate: SwarmHost) => tasksIn(swarm, candidate, network).length > 0;
  return membersOf(swarm, network).filter((other) => other === host || hasTasks(host) || hasTasks(other));
}

function tasksIn({ tasks }: ConvergedSwarm, { nodeId }: SwarmHost, { Id }: ApiNetwork): readonly ApiTask[] {
  return tasks.filter((task) => task.NodeID === nodeId && addressesOf(task, Id).length > 0);
}

function sandboxLines(swarm: ConvergedSwarm, host: SwarmHost, network: ApiNetwork): readonly string[] {
  const vips = swarm.services.flatMap((service) => vipsOf(service, network.Id));
  const remote = peersOf(swarm, host, network)
    .filter((other) => other !== host)
    .flatMap((other) => {
      const gateway = nodeAddresses(other, network);
      const taskAddresses = tasksIn(swarm, other, network).map((task) => addressesOf(task, network.Id));
      return [
        ...[gateway, ...taskAddresses].flatMap((addresses) => [
          `forwarding ${deriveMac(addresses)} to ${isEncrypted(network) ? 'a tunnel' : other.address}`,
          `forwarding ${deriveMac(addresses)} behind vx0`,
          ...addresses.map((address) => `neighbor vx0 ${stripPrefixLength(address)} ${deriveMac(addresses)}`),
        ]),
        ...(network.Ingress ? [gateway, ...taskAddresses].flat() : []).map(
          (address) => `neighbor br0 ${stripPrefixLength(address)} ${deriveMac(gateway)}`,
        ),
      ];
    });
  const lines = [
    ...['namespace', 'link br0', 'link gw', 'link vx0 in br0'],
    ...nodeAddresses(host, network).map((address) => `address br0 ${address}`),
    ...vips.map((vip) => `address br0 ${vip}/${familyOf(vip) === 4 ? 32 : 128}`),
    ...tasksIn(swarm, host, network).flatMap(({ ID }) => [
      `link ${linkName(`t${ID}`)} in br0`,
      `element bridge tasks ${linkName(`t${ID}`)} from_${ID}`,
    ]),
    ...remote,
    ...(network.Ingress ? meshLines(swarm, network) : balancerLines(swarm, network.Id)),
  ];
  return [`host link ${linkName(`ruche.${network.Id}`)}`, ...lines.map((line) => `net-${network.Id} ${line}`)];
}

/**
 * Returns a host's own addresses in a network. The API does not expose them for workers, so this takes the first
 * address of each subnet on the host's bridge. All other hosts must agree with it.
 */
function nodeAddresses({ kernelState }: SwarmHost, { Id, IPAM }: ApiNetwork): readonly string[] {
  const onBridge = kernelState.filter((line) => line.startsWith(`net-${Id} address br0 `));
  return (IPAM.Config ?? []).map(({ Subnet }) => {
    const line = onBridge.find((candidate) => candidate.endsWith(Subnet.slice(Subnet.indexOf('/'))));
    return line?.split(' ').at(-1) ?? Subnet;
  });
}

function meshLines(swarm: ConvergedSwarm, { Id }: ApiNetwork): readonly string[] {
  return swarm.services.flatMap((service) =>
    meshPorts(service).flatMap((port) => {
      // Consecutive ports share the chain of the first one.
      const keys = new Set(meshPorts(service).map(portKey));
      let first = port.PublishedPort ?? 0;
      while (keys.has(portKey({ ...port, PublishedPort: first - 1 }))) first--;
      const chain = `port_${port.Protocol}_${first}`;
      if (first !== port.PublishedPort) return [`element inet published ${portKey(port)} ${chain}`];
      return [
        `element inet published ${portKey(port)} ${chain}`,
        ...backendsOf(swarm, service, Id).map((address) => `backend inet ${chain} ${address}`),
      ];
    }),
  );
}

function balancerLines(swarm: ConvergedSwarm, networkId: string): readonly string[] {
  return swarm.services.flatMap((service) =>
    vipsOf(service, networkId).flatMap((vip) => {
      const chain = `to_${service.ID}_${familyOf(vip)}`;
      const backends = backendsOf(swarm, service, networkId).filter(
        (candidate) => familyOf(candidate) === familyOf(vip),
      );
      return [
        `element inet services${familyOf(vip)} ${vip} ${chain}`,
        ...backends.map((address) => `backend inet ${chain} ${address}`),
      ];
    }),
  );
}

function taskLines({ ID, NetworksAttachments = [], Status }: ApiTask): readonly string[] {
  const lines = NetworksAttachments.flatMap(({ Addresses }, index) => [
    `link eth${index}`,
    ...Addresses.map((address) => `address eth${index} ${address}`),
  ]);
  return [
    ...['namespace', ...lines].map((line) => `${ID} ${line}`),
    ...(NetworksAttachments.length === 0 ? [`${ID} link eth0`, `host link ${linkName(`ruche._${ID}`)}`] : []),
    ...(Status.PortStatus?.Ports ?? []).map((port) => `host element inet host_ports ${portKey(port)}`),
  ];
}

function backendsOf({ tasks }: ConvergedSwarm, { ID }: ApiService, networkId: string): readonly string[] {
  return tasks.flatMap((task) => (task.ServiceID === ID ? addressesOf(task, networkId).map(stripPrefixLength) : []));
}

function vipsOf({ Endpoint }: ApiService, networkId: string): readonly string[] {
  return (Endpoint?.VirtualIPs ?? []).flatMap(({ NetworkID, Addr }) =>
    NetworkID === networkId ? stripPrefixLength(Addr) : [],
  );
}

function meshPorts({ Endpoint }: ApiService): readonly ApiPort[] {
  return (Endpoint?.Ports ?? []).filter(({ PublishMode }) => PublishMode === 'ingress');
}

function addressesOf({ NetworksAttachments = [] }: ApiTask, networkId: string): readonly string[] {
  return NetworksAttachments.find(({ Network }) => Network.ID === networkId)?.Addresses ?? [];
}

const isEncrypted = ({ Options }: ApiNetwork) => Options?.encrypted !== undefined;
const portKey = ({ Protocol, PublishedPort }: ApiPort) => `${Protocol} ${PublishedPort}`;
const stripPrefixLength = (address: string) => address.replace(/\/\d+$/, '');
const familyOf = (address: string) => (address.includes(':') ? 6 : 4);
/** Linux limits interface names to 15 characters. */
const linkName = (name: string) => name.slice(0, 15);

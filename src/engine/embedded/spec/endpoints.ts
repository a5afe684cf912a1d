import { formatAddress, parseAddress } from '../../../model/index.ts';
import type { ContainerCreate, EndpointSettings } from '../../interface/container.ts';
import type { EndpointRequest, PortMapping } from '../../interface/networking.ts';
import { embeddedError } from '../errors.ts';
import { rejectField } from './unsupported.ts';

const MAX_PORT = 65_535;
/** The lowest bit of the first byte is clear in a unicast address. */
const UNICAST_MAC = /^(?!(00:){5}00)[0-9a-f][02468ace](:[0-9a-f]{2}){5}$/;

const invalid = (reason: string) => embeddedError('container-network-invalid', { reason });

/** Returns the container that `--network container:NAME` names, if that is the network mode. */
export function networkOwnerOf({ HostConfig }: ContainerCreate): string | undefined {
  return /^container:(.*)$/.exec(HostConfig?.NetworkMode ?? '')?.[1];
}

/** Whether the name is that of a network mode without endpoints. */
export function isExclusiveNetwork(name: string): boolean {
  return name === 'host' || name === 'none' || name.startsWith('container:');
}

/**
 * Returns the networks that a new container requests, with that of `NetworkMode` first. Returns `undefined` for the modes
 * `host`, `none` and `container:NAME`. Throws if a setting is invalid or cannot take effect in the mode.
 */
export function requestedEndpoints(
  create: ContainerCreate,
  defaultNetwork: string,
): readonly EndpointRequest[] | undefined {
  const nameOf = (name = '') => (name === '' || name === 'default' ? defaultNetwork : name);
  const settings = new Map(
    Object.entries(create.NetworkingConfig?.EndpointsConfig ?? {}).map(([name, value]) => [nameOf(name), value ?? {}]),
  );
  const mode = create.NetworkDisabled === true ? 'none' : nameOf(create.HostConfig?.NetworkMode);
  // As in Docker, the endpoints replace a network mode that is not among them.
  const [first = mode] = settings.has(mode) || isExclusiveNetwork(mode) ? [] : settings.keys();
  const primary = toEndpointRequest(first, {
    ...settings.get(first),
    ...(create.MacAddress && { MacAddress: create.MacAddress }),
  });
  settings.delete(first);
  const endpoints = [primary, ...[...settings].map(([name, value]) => toEndpointRequest(name, value))];
  const exclusive = endpoints.find(({ network }) => isExclusiveNetwork(network))?.network;
  if (exclusive === undefined) return endpoints;
  if (endpoints.length > 1 || exclusive !== mode)
    throw embeddedError('container-network-exclusive', { mode: exclusive });
  rejectIneffectiveOptions(create, primary);
  return undefined;
}

function rejectIneffectiveOptions(
  create: ContainerCreate,
  { network, addresses, aliases, mac }: EndpointRequest,
): void {
  const {
    Dns = [],
    DnsOptions = [],
    DnsSearch = [],
    ExtraHosts = [],
    PortBindings = {},
    PublishAllPorts,
  } = create.HostConfig ?? {};
  const isShared = networkOwnerOf(create) !== undefined;
  const isUsed = {
    '--ip': addresses.length > 0,
    '--network-alias': aliases.length > 0,
    '--mac-address': mac !== undefined,
    // The ports of a container on the host's network are reachable anyway, so the API only warns about them.
    '--publish': network !== 'host' && (PublishAllPorts === true || Object.keys(PortBindings).length > 0),
    '--hostname': isShared && Boolean(create.Hostname),
    '--dns': isShared && Dns.length + DnsOptions.length + DnsSearch.length > 0,
    '--add-host': isShared && ExtraHosts.length > 0,
  };
  const [flag] = Object.entries(isUsed).find(([, value]) => value) ?? [];
  if (flag !== undefined) throw invalid(`conflicting options: ${flag} and the network mode ${network}`);
}

/** Validates a client's settings for one network. The fields that only describe a running endpoint are ignored. */
export function toEndpointRequest(network: string, settings: EndpointSettings): EndpointRequest {
  const { Aliases = [], DriverOpts, GwPriority = 0, IPAMConfig = {}, Links, MacAddress = '' } = settings;
  for (const [field, value] of Object.entries({ DriverOpts, Links, LinkLocalIPs: IPAMConfig.LinkLocalIPs }))
    if (Object.keys(value ?? {}).length > 0) rejectField(`NetworkingConfig.${field}`, value);
  const mac = MacAddress.toLowerCase().replaceAll('-', ':');
  if (mac !== '' && !UNICAST_MAC.test(mac))
    throw invalid(`invalid MAC address ${MacAddress}: use a unicast address such as 02:00:00:00:00:01`);
  const addresses = ([4, 6] as const).flatMap((family) => {
    const text = IPAMConfig[`IPv${family}Address`] ?? '';
    if (text === '') return [];
    const address = parseAddress(text);
    if (address?.family !== family) throw invalid(`invalid IPv${family} address: ${text}`);
    return formatAddress(address);
  });
  return {
    network,
    addresses,
    aliases: [...new Set(Aliases)],
    gatewayPriority: Number(GwPriority),
    ...(mac !== '' && { mac }),
  };
}

/** Returns the ports that `--publish` and `--publish-all` request. Throws if one is invalid or is published twice. */
export function requestedPorts(create: ContainerCreate, imagePorts: object = {}): readonly PortMapping[] {
  const { PortBindings = {}, PublishAllPorts } = create.HostConfig ?? {};
  const exposed = PublishAllPorts === true ? Object.keys({ ...imagePorts, ...create.ExposedPorts }) : [];
  const ports = [
    ...Object.entries(PortBindings).flatMap(([port, bindings]) =>
      (bindings ?? []).map(({ HostIp, HostPort }) => ({
        ...containerPort(port),
        ...hostPort(HostPort),
        ...hostIp(HostIp),
      })),
    ),
    ...exposed.filter((port) => !PortBindings[port]?.length).map(containerPort),
  ];
  const seen = new Set<string>();
  for (const { HostIp = '0.0.0.0', PublishedPort, Protocol } of ports) {
    const key = `${HostIp}:${PublishedPort}/${Protocol}`;
    if (PublishedPort && seen.has(key)) throw invalid(`the host port ${key} is published twice`);
    seen.add(key);
  }
  return ports;
}

function containerPort(text: string): PortMapping {
  const [, port, protocol = 'tcp'] = /^(\d+)(?:\/(tcp|udp|sctp))?$/.exec(text) ?? [];
  const TargetPort = Number(port);
  if (!(TargetPort > 0 && TargetPort <= MAX_PORT)) throw invalid(`invalid port specification: ${JSON.stringify(text)}`);
  return { TargetPort, Protocol: protocol as 'tcp' | 'udp' | 'sctp' }; // The pattern allows no other protocol.
}

function hostPort(text = ''): PortMapping {
  if (text === '' || text === '0') return {};
  const [, from, to = from] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? [];
  const [first, last] = [Number(from), Number(to)];
  if (!(first > 0 && first <= last && last <= MAX_PORT))
    throw invalid(`invalid port specification: ${JSON.stringify(text)}`);
  return first === last ? { PublishedPort: first } : { Range: [first, last] };
}

function hostIp(text = ''): PortMapping {
  if (text === '') return {};
  const address = parseAddress(text);
  if (address === undefined) throw invalid(`invalid host address in --publish: ${text}`);
  if (address.family === 6)
    throw embeddedError('container-field-unsupported', { field: `the IPv6 host address ${text} in --publish` });
  return { HostIp: formatAddress(address) };
}

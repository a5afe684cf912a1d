import { isIP, isIPv4 } from 'node:net';
import { unicastAddress } from '../../../../model/index.ts';
import { apiError } from '../../../errors.ts';
import type { HostPort, NodeAddresses, SwarmControl } from '../../../ports.ts';

/** Default port for cluster management traffic. */
const DEFAULT_LISTEN_PORT = 2377;
/** The listen address that the Docker CLI sends when the user does not specify one. */
export const DEFAULT_LISTEN_ADDR = `0.0.0.0:${DEFAULT_LISTEN_PORT}`;

type Interfaces = ReturnType<SwarmControl['interfaces']>;

export interface AddressRequest {
  readonly ListenAddr?: string;
  readonly AdvertiseAddr?: string;
  readonly DataPathAddr?: string;
}

export interface ResolvedAddresses {
  readonly listen: HostPort;
  /** Absent if the request has no advertise address and the managers are to detect it. */
  readonly advertise?: HostPort;
  readonly dataPathHost?: string;
}

/** Throws if `ListenAddr` is empty. Docker checks this before anything else. */
export function requireListenAddress(request: AddressRequest): void {
  if ((request.ListenAddr ?? '') === '') throw apiError('listen-address-empty');
}

/**
 * Resolves the addresses of an init or join request, replacing interface names with their IP addresses.
 *
 * With `mustAdvertise`, throws if the host has no unambiguous address to advertise. A joining node can instead let the
 * managers detect its address.
 */
export function resolveAddresses(
  request: AddressRequest,
  interfaces: Interfaces,
  mustAdvertise: boolean,
): ResolvedAddresses {
  const listen = resolveListen(request.ListenAddr ?? '', interfaces);
  const advertise = resolveAdvertise(request.AdvertiseAddr ?? '', listen, interfaces, mustAdvertise);
  const dataPathHost = resolveDataPath(request.DataPathAddr ?? '', interfaces);
  return { listen, ...(advertise && { advertise }), ...(dataPathHost !== undefined && { dataPathHost }) };
}

/**
 * Fills in the addresses that a `--force-new-cluster` request omits from the manager's `current` addresses, because the
 * other nodes will look for the manager there. An address that the host no longer has is left to be chosen again.
 */
export function withCurrentAddresses(
  request: AddressRequest,
  current: NodeAddresses,
  interfaces: Interfaces,
): AddressRequest {
  const { listen, advertise, dataPathHost = '' } = current;
  const isLocal = (host: string) => isUnspecified(host) || interfaces.some(({ address }) => address === host);
  const DataPathAddr = request.DataPathAddr || (isLocal(dataPathHost) ? dataPathHost : '');
  if (request.ListenAddr !== DEFAULT_LISTEN_ADDR) return { ...request, DataPathAddr };
  return {
    ListenAddr: isLocal(listen.host) ? formatHostPort(listen) : `0.0.0.0:${listen.port}`,
    AdvertiseAddr: request.AdvertiseAddr || (isLocal(advertise.host) ? formatHostPort(advertise) : ''),
    DataPathAddr,
  };
}

function formatHostPort({ host, port }: HostPort): string {
  return isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`;
}

function resolveListen(text: string, interfaces: Interfaces): HostPort {
  const { host, port } = splitHostPort(text);
  const address = host === '' ? '0.0.0.0' : resolveHost(host, interfaces);
  if (address === undefined) throw apiError('listen-address-bad');
  if (port === undefined) return { host: address, port: DEFAULT_LISTEN_PORT };
  if (!/^[0-9]+$/.test(port)) throw apiError('listen-address-bad');
  if (Number(port) > 65535) throw apiError('listen-port-bad', { port });
  return { host: address, port: Number(port) || DEFAULT_LISTEN_PORT };
}

function resolveAdvertise(
  text: string,
  listen: HostPort,
  interfaces: Interfaces,
  mustAdvertise: boolean,
): HostPort | undefined {
  if (text === '') {
    if (!isUnspecified(listen.host)) return listen;
    return mustAdvertise ? { host: systemAddress(interfaces), port: listen.port } : undefined;
  }
  const { host, port } = splitHostPort(text);
  const address = resolveHost(host, interfaces);
  if (address === undefined || isUnspecified(address)) throw apiError('advertise-address-bad');
  if (port === undefined) return { host: address, port: listen.port };
  // Docker stores an invalid port. Ruche rejects it, because no other manager could ever connect.
  if (!/^[0-9]+$/.test(port) || Number(port) < 1 || Number(port) > 65535) throw apiError('advertise-address-bad');
  return { host: address, port: Number(port) };
}

function resolveDataPath(text: string, interfaces: Interfaces): string | undefined {
  if (text === '') return undefined;
  const address = resolveHost(text, interfaces);
  if (address === undefined || isUnspecified(address)) throw apiError('data-path-address-bad');
  return address;
}

/** Accepts `host`, `host:port`, `[v6]:port`, a bare IPv6 address, or `:port`. */
function splitHostPort(text: string): { readonly host: string; readonly port?: string } {
  const bracketed = /^\[([^\]]*)\](?::(.*))?$/.exec(text);
  if (bracketed !== null) {
    return { host: bracketed[1] ?? '', ...(bracketed[2] !== undefined && { port: bracketed[2] }) };
  }
  if (isIP(text) === 6) return { host: text };
  const colon = text.lastIndexOf(':');
  return colon < 0 ? { host: text } : { host: text.slice(0, colon), port: text.slice(colon + 1) };
}

/** Returns an IP address in the form in which the kernel lists it. For an interface name, returns the interface's address, preferring IPv4. */
function resolveHost(host: string, interfaces: Interfaces): string | undefined {
  if (isIP(host) !== 0) return unicastAddress(host) ?? host;
  const matching = interfaces.filter((entry) => entry.name === host);
  return (matching.find((entry) => isIPv4(entry.address)) ?? matching[0])?.address;
}

function isUnspecified(address: string): boolean {
  return address === '0.0.0.0' || address === '::';
}

/** The container bridges of Docker and `ruche lab`. Other hosts cannot reach this host through them. */
const CONTAINER_INTERFACE_PATTERN = /^(docker0|docker_gwbridge|br-[0-9a-f]{12}|ruche.*)$/;

/** Returns the host's only address, ignoring container bridges as Docker does. Throws unless there is exactly one. */
function systemAddress(interfaces: Interfaces): string {
  const external = interfaces.filter(
    (entry) => !entry.isLoopback && !entry.address.startsWith('fe80:') && !CONTAINER_INTERFACE_PATTERN.test(entry.name),
  );
  const v4 = external.filter((entry) => isIPv4(entry.address));
  const [first, second] = v4.length > 0 ? v4 : external;
  if (first === undefined) throw apiError('advertise-address-none');
  if (second === undefined) return first.address;
  if (first.name === second.name) {
    const where = `interface ${first.name}`;
    throw apiError('advertise-address-ambiguous', { where, first: first.address, second: second.address });
  }
  throw apiError('advertise-address-ambiguous', {
    where: 'different interfaces',
    first: `${first.address} on ${first.name}`,
    second: `${second.address} on ${second.name}`,
  });
}

import { compareText } from '../../base/index.ts';
import { describePortRefusal, exposureOf, IPV6_LABEL, isLoopbackAddress, type PortConfig } from '../../model/index.ts';
import { quote } from '../diagnostics.ts';
import type { ComposeService } from '../load/schema.ts';
import { parsePortRange } from '../load/short-forms.ts';
import { compact } from '../records.ts';
import type { ContainerOptions } from './container-options.ts';
import type { Place } from './context.ts';
import { isServedByDomain } from './domain.ts';
import { type ComposePort, singleAddress } from './port-address.ts';

interface TranslatedPorts {
  /** They are in the order of `docker stack deploy`. */
  readonly ports: PortConfig[];
  /** The first port of each entry that names no address. In a spec, those look like the ones on 0.0.0.0. */
  readonly portsWithoutAddress: PortConfig[];
}

/** Translates the key `ports`. */
export function translatePorts(service: ComposeService, options: ContainerOptions, list: Place): TranslatedPorts {
  if (service.ports === undefined) return { ports: [], portsWithoutAddress: [] };
  if (service.network_mode === 'host') {
    list.warn("The service uses the node's network, so it listens there directly, and these ports have no effect.");
    return { ports: [], portsWithoutAddress: [] };
  }
  // A file may publish a port once for IPv4 and once for IPv6. One port of a service covers both.
  const ports = new Map<string, PortConfig>();
  const portsWithoutAddress: PortConfig[] = [];
  for (const { port, place } of translateAddresses(service.ports, options, list)) {
    const configs = translatePort(port, place);
    for (const config of configs)
      ports.set(`${config.PublishedPort} ${config.TargetPort} ${config.Protocol} ${config.PublishMode}`, config);
    // All ports of a published range have the same target.
    const [first] = configs;
    if (port.host_ip || first === undefined) continue;
    refuseExposure(first, service, place);
    portsWithoutAddress.push(first);
  }
  const unnumbered = service.ports.findIndex(({ published = '0' }) => published === '0');
  if (unnumbered !== -1)
    list.key(unnumbered).note('The cluster publishes this on a free port. Other services can reach it without that.');
  const sorted = [...ports.values()].sort(
    (a, b) =>
      (a.PublishedPort ?? 0) - (b.PublishedPort ?? 0) ||
      (a.TargetPort ?? 0) - (b.TargetPort ?? 0) ||
      compareText(`${a.Protocol} ${a.PublishMode}`, `${b.Protocol} ${b.PublishMode}`),
  );
  return { ports: sorted, portsWithoutAddress };
}

/** Returns the label for a service that publishes a port on `[::]`, and thus asks for IPv6 clients. */
export function ipv6Label({ ports = [], network_mode }: ComposeService, list: Place): Record<string, string> {
  const isOnAllIpv6 = (port: ComposePort) => port.host_ip?.includes(':') && singleAddress(port) === undefined;
  const index = ports.findIndex((port) => isOnAllIpv6(port) && !isServedByDomain(list.translation.model, port));
  if (index === -1 || network_mode === 'host') return {};
  list.key(index).notice('The service sees one private IPv4 address for all IPv6 clients of its published ports.');
  return { [IPV6_LABEL]: 'true' };
}

/**
 * Refuses a port without an address that would open a database or bypass the guard of a route. On a laptop, such a line is
 * harmless. On a cluster, every node publishes the port, and the kernel forwards it before a host firewall sees it.
 */
function refuseExposure(port: PortConfig, service: ComposeService, place: Place): void {
  const exposure = exposureOf(port, service.deploy?.labels);
  if (exposure !== undefined)
    place.reject('refused', describePortRefusal({ port, exposure }, rangeLine(port, service)));
}

/** Returns the line that publishes the whole range of a port on purpose. The loader has split that range into single ports. */
function rangeLine(port: PortConfig, { ports = [] }: ComposeService): string | undefined {
  const { PublishedPort: published, TargetPort: target = 0, Protocol, PublishMode } = port;
  if (published === undefined || PublishMode === 'host') return undefined;
  const alike = ports.filter((other) => !other.host_ip && other.protocol.toLowerCase() === Protocol);
  const mappings = new Set(alike.map((other) => `${other.published}:${other.target}`));
  const hasPortAt = (offset: number) => mappings.has(`${published + offset}:${target + offset}`);
  let [first, last] = [0, 0];
  while (hasPortAt(first - 1)) first--;
  while (hasPortAt(last + 1)) last++;
  if (first === last) return undefined;
  const rangeAround = (number: number) => `${number + first}-${number + last}`;
  return `"0.0.0.0:${rangeAround(published)}:${rangeAround(target)}${Protocol === 'tcp' ? '' : `/${Protocol}`}"`;
}

interface PlacedPort {
  readonly port: ComposePort;
  readonly place: Place;
}

/** Consecutive published ports on one address. Port 0 stands for the ports without a number. */
interface AddressRange {
  readonly address: string;
  readonly protocol: string;
  readonly first: number;
  last: number;
  readonly place: Place;
}

/**
 * Turns each port on one address into a host-mode port, and adds its address to `options`. Returns the ports to publish.
 * No port is ever published more widely than the file says.
 */
function translateAddresses(written: readonly ComposePort[], options: ContainerOptions, list: Place): PlacedPort[] {
  const targetOf = ({ published, target, protocol }: ComposePort) => `${published} ${target} ${protocol}`;
  const isIpv6 = (port: ComposePort) => singleAddress(port)?.includes(':') === true;
  const onIpv4 = new Set(written.filter((port) => !isIpv6(port)).map(targetOf));
  const restricted: AddressRange[] = [];
  const placed = written.flatMap((port, index): PlacedPort[] => {
    if (isServedByDomain(list.translation.model, port)) return [];
    const [address, place] = [singleAddress(port), list.key(index)];
    if (address === undefined) return [{ port, place }];
    if (isIpv6(port)) {
      if (onIpv4.has(targetOf(port)))
        place.warn('Tasks cannot publish a port on one IPv6 address, so this is left out.');
      else
        place.reject(
          'unsupported',
          'tasks cannot publish a port on one IPv6 address; use an IPv4 address, such as 127.0.0.1',
        );
      return [];
    }
    const { first, count } = parsePortRange(port.published ?? '0') ?? { first: 0, count: 1 };
    restricted.push({ address, protocol: port.protocol.toLowerCase(), first, last: first + count - 1, place });
    return [{ port: { ...port, mode: port.mode === 'ingress' ? 'host' : port.mode }, place }];
  });
  const unnumbered = placed.filter(({ port }) => (port.published ?? '0') === '0');
  const unnumberedByProtocol = Map.groupBy(unnumbered, ({ port }) => port.protocol.toLowerCase());
  for (const { address, protocol, first, last, place } of mergeRanges(restricted)) {
    // One entry covers all ports without a number, so they must agree on the address.
    if (first === 0 && unnumberedByProtocol.get(protocol)?.some(({ port }) => singleAddress(port) !== address)) {
      place.reject(
        'unsupported',
        'ports without a published number must all have the same address; give this one a number',
      );
      break;
    }
    const numbers = first === last ? first : `${first}-${last}`;
    options.add('ruche.container.publish-addresses', `${address}:${numbers}/${protocol}`, place);
    place.note(
      isLoopbackAddress(address)
        ? "This is a host-mode port that only the task's node can reach."
        : `This is a host-mode port, and the task runs only on a node with the address ${address}.`,
    );
  }
  return placed;
}

/** Joins the ranges that touch. They can come in any order, because the model sorts the ports of a range as text. */
function mergeRanges(ranges: readonly AddressRange[]): AddressRange[] {
  const groups = Map.groupBy(ranges, ({ address, protocol, first }) => `${address} ${protocol} ${first === 0}`);
  return [...groups.values()].flatMap((group) => {
    const merged: AddressRange[] = [];
    for (const range of group.sort((a, b) => a.first - b.first)) {
      const previous = merged.at(-1);
      if (previous === undefined || range.first > previous.last + 1) merged.push({ ...range });
      else previous.last = Math.max(previous.last, range.last);
    }
    return merged;
  });
}

function translatePort(port: ComposePort, place: Place): PortConfig[] {
  const { published = '0' } = port;
  const Protocol = (['tcp', 'udp', 'sctp'] as const).find((name) => name === port.protocol.toLowerCase());
  const PublishMode = (['ingress', 'host'] as const).find((name) => name === port.mode);
  const range = parsePortRange(published);
  if (Protocol === undefined) place.key('protocol').reject('invalid', 'use tcp, udp or sctp');
  if (PublishMode === undefined) place.key('mode').reject('invalid', 'use ingress or host');
  if (range === undefined) place.key('published').reject('invalid', `${quote(published)} is not a port or a range`);
  if (port.app_protocol !== undefined) place.key('app_protocol').note('This key is only documentation.');
  if (range === undefined) return [];
  if (range.count > 1) place.warn(`All ${range.count} ports of the range lead to port ${port.target}.`);
  place.spend('values', range.count);
  return Array.from({ length: range.count }, (_, offset) =>
    compact<PortConfig>({
      Name: port.name,
      Protocol,
      TargetPort: port.target,
      PublishedPort: range.first + offset || undefined,
      PublishMode,
    }),
  );
}

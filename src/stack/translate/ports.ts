import { type PortConfig, parseAddress } from '../../model/index.ts';
import { quote } from '../diagnostics.ts';
import type { ComposeService } from '../load/schema.ts';
import { parsePortRange } from '../load/short-forms.ts';
import { compact, compareText } from '../records.ts';
import type { Place } from './context.ts';
import { rejectPending } from './pending.ts';

type ComposePort = NonNullable<ComposeService['ports']>[number];

/** Translates the key `ports`, in the order of `docker stack deploy`. */
export function translatePorts(service: ComposeService, list: Place): PortConfig[] {
  if (service.ports === undefined) return [];
  if (service.network_mode === 'host') {
    list.warn("The service uses the node's network, so it listens there directly, and these ports have no effect.");
    return [];
  }
  // A file may publish a port once for IPv4 and once for IPv6. One port of a service covers both.
  const ports = new Map<string, PortConfig>();
  for (const [index, port] of service.ports.entries()) {
    for (const config of translatePort(port, list.key(index)))
      ports.set(`${config.PublishedPort} ${config.TargetPort} ${config.Protocol} ${config.PublishMode}`, config);
  }
  const unnumbered = service.ports.findIndex(({ published = '0' }) => published === '0');
  if (unnumbered !== -1)
    list.key(unnumbered).note('The cluster publishes this on a free port. Other services can reach it without that.');
  return [...ports.values()].sort(
    (a, b) =>
      (a.PublishedPort ?? 0) - (b.PublishedPort ?? 0) ||
      (a.TargetPort ?? 0) - (b.TargetPort ?? 0) ||
      compareText(`${a.Protocol} ${a.PublishMode}`, `${b.Protocol} ${b.PublishMode}`),
  );
}

function translatePort(port: ComposePort, place: Place): PortConfig[] {
  const { host_ip, published = '0' } = port;
  const Protocol = (['tcp', 'udp', 'sctp'] as const).find((name) => name === port.protocol.toLowerCase());
  const PublishMode = (['ingress', 'host'] as const).find((name) => name === port.mode);
  const range = parsePortRange(published);
  if (Protocol === undefined) place.key('protocol').reject('invalid', 'use tcp, udp or sctp');
  if (PublishMode === undefined) place.key('mode').reject('invalid', 'use ingress or host');
  if (range === undefined) place.key('published').reject('invalid', `${quote(published)} is not a port or a range`);
  if (host_ip !== undefined && parseAddress(host_ip)?.value !== 0n) rejectPending(place, 'host-address');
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

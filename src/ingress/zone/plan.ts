/** Turns the record of the zone into the files of gdnsd, without I/O. See gdnsd.config(5) and gdnsd.zonefile(5). */
import {
  type DnsZone,
  dnsZoneType,
  HEALTH_PATH,
  type NodeId,
  nameServerHost,
  publicAddressesType,
  ZONE_TTL_SECONDS,
  type ZoneNode,
} from '../../model/index.ts';
import { ingressError } from '../errors.ts';
import { findAssignment, type Records } from '../plan.ts';

/** The TTL of the records that name the servers, in seconds. */
const SERVER_TTL_SECONDS = 300;

/** A zone as one node sees it. Its name and its addresses have been parsed, so they are safe in a configuration. */
export interface ZonePlan extends DnsZone {
  readonly self: ZoneNode;
  readonly httpPort: number;
  readonly floatingAddress: string | undefined;
}

/** Returns `undefined` unless this node is in the answers of a zone. */
export function planZone(records: Records, nodeId: NodeId): ZonePlan | undefined {
  const settings = findAssignment(records, nodeId)?.settings;
  const Name = dnsZoneType.parse(settings?.Zone?.Name ?? '');
  if (settings?.Zone === undefined || Name === undefined) return undefined;
  const Nodes = settings.Zone.Nodes.flatMap((node) => {
    const Addresses = publicAddressesType.parse(node.Addresses.join(','));
    return Addresses === undefined ? [] : { ...node, Addresses };
  });
  const self = Nodes.find(({ ID }) => ID === nodeId);
  return self && { Name, Nodes, self, httpPort: settings.HttpPort, floatingAddress: settings.FloatingAddress };
}

export const isIpv6 = (address: string): boolean => address.includes(':');

/**
 * Chooses the addresses on which gdnsd listens. A wildcard address would collide with the stub of systemd-resolved.
 *
 * @param local The addresses of the host, and whether each is on an interface with a default route.
 * @throws {RucheError} `dns-address-unusable`
 */
export function listenAddresses(
  { self, floatingAddress }: ZonePlan,
  local: ReadonlyArray<{ readonly address: string; readonly isUplink: boolean }>,
): readonly string[] {
  const uplink = local.filter(({ address, isUplink }) => isUplink && !isIpv6(address) && address !== floatingAddress);
  return self.Addresses.flatMap((address) => {
    if (local.some((own) => own.address === address)) return [address];
    // Most clouds translate a public IPv4 address to a private one of the interface that leads to their gateway.
    if (!isIpv6(address) && uplink.length > 0) return uplink.map((own) => own.address);
    throw ingressError('dns-address-unusable', { address });
  });
}

/** Returns the main configuration file. `directory` has the subdirectories `run` and `state`. */
export function renderGdnsd({ Nodes, httpPort }: ZonePlan, listen: readonly string[], directory: string): string {
  const quoted = (texts: readonly string[]) => texts.map((text) => JSON.stringify(text)).join(', ');
  const addresses = [...new Set(Nodes.flatMap(({ Addresses }) => Addresses))];
  const families = { addrs_v4: addresses.filter((each) => !isIpv6(each)), addrs_v6: addresses.filter(isIpv6) };
  const addressLines = Object.entries(families)
    .filter(([, ofFamily]) => ofFamily.length > 0)
    .map(([key, ofFamily]) => `  ${key} => [${quoted(ofFamily)}]`);
  return [
    'options => {',
    `  listen => [${quoted(listen)}]`,
    `  run_dir => ${quoted([`${directory}/run`])}`,
    `  state_dir => ${quoted([`${directory}/state`])}`,
    '  udp_threads => 1',
    '  tcp_threads => 1',
    '}',
    'service_types => { proxy => {',
    '  plugin => http_status',
    `  port => ${httpPort}`,
    `  url_path => ${HEALTH_PATH}`,
    // These remove a dead proxy within five seconds.
    '  interval => 2',
    '  timeout => 1',
    '  down_thresh => 2',
    '  ok_thresh => 2',
    '  up_thresh => 2',
    '} }',
    'plugins => { multifo => { ingress => {',
    '  service_types => proxy',
    // The answer has all addresses if less than this share of them is healthy, which means none.
    '  up_thresh => 0.01',
    ...addressLines,
    '} } }',
    '',
  ].join('\n');
}

/** Returns the zone file. Its serial number is constant, because the zone is never transferred. */
export function renderZone({ Name, Nodes, self }: ZonePlan): string {
  const ttl = ZONE_TTL_SECONDS;
  const serverLines = Nodes.filter(({ IsNameServer }) => IsNameServer).flatMap(({ ID, Addresses }) => {
    const host = `${nameServerHost(Name, ID)}.`;
    const addressLines = Addresses.map(
      (each) => `${host} ${SERVER_TTL_SECONDS} ${isIpv6(each) ? 'AAAA' : 'A'} ${each}`,
    );
    return [`@ ${SERVER_TTL_SECONDS} NS ${host}`, ...addressLines];
  });
  return [
    `@ ${ttl} SOA ${nameServerHost(Name, self.ID)}. hostmaster 1 7200 1800 259200 ${ttl}`,
    ...serverLines,
    `@ ${ttl}/${ttl} DYNA multifo!ingress`,
    `* ${ttl}/${ttl} DYNA multifo!ingress`,
    '',
  ].join('\n');
}

// Reads the delegation of a zone from the servers of its parent. A resolver cannot show it, because it prefers the NS
// records of the zone itself (RFC 2181, section 5.4.1), and those are Ruche's own.
import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { type DecodedPacket, decode, encode } from 'dns-packet';
import { DNS_PORT, isInZone, MAX_ZONE_ADDRESSES, unicastAddress } from '../../model/index.ts';
import { errorCode } from '../../os/index.ts';
import { isIpv6 } from './plan.ts';

const QUERY_TIMEOUT_MS = 2_000;
const MAX_PARENT_SERVERS = 4;
const MAX_DELEGATED_NAMES = 13;
const UDP_PAYLOAD_BYTES = 1_232;
const RCODE_MASK = 0xf;
const [NOERROR, NXDOMAIN] = [0, 3];

/**
 * Returns the sorted addresses of the servers to which the parent delegates a zone. The list is empty without a delegation.
 *
 * @throws If the host's resolver or all servers of the parent fail to respond.
 */
export async function readDelegation(zone: string): Promise<readonly string[]> {
  const resolver = new Resolver({ timeout: QUERY_TIMEOUT_MS, tries: 2 });
  const parentServers = (await findParentServers(resolver, zone)).slice(0, MAX_PARENT_SERVERS);
  const {
    authorities = [],
    answers = [],
    additionals = [],
  } = await Promise.any(
    parentServers.map(async (server) => {
      const addresses = await addressesOf(resolver, server);
      return Promise.any(addresses.map((address) => queryNameServers(address, zone)));
    }),
  );
  const servers = [...authorities, ...answers].flatMap((record) =>
    record.type === 'NS' && record.name.toLowerCase() === zone ? record.data.toLowerCase() : [],
  );
  const addresses = await Promise.all(
    servers.slice(0, MAX_DELEGATED_NAMES).map((server) => {
      const glue = additionals.flatMap((record) =>
        (record.type === 'A' || record.type === 'AAAA') && record.name.toLowerCase() === server ? record.data : [],
      );
      // Without glue, no resolver can find a server whose name is in the zone.
      return glue.length > 0 || isInZone(server, zone) ? glue : addressesOf(resolver, server);
    }),
  );
  const canonical = addresses.flat().flatMap((address) => unicastAddress(address) ?? []);
  return [...new Set(canonical)].sort().slice(0, MAX_ZONE_ADDRESSES);
}

/** Whether the server at an address responds for a zone. Never rejects. */
export function servesZone(address: string, zone: string): Promise<boolean> {
  return queryNameServers(address, zone).then(
    ({ flag_aa }) => flag_aa,
    () => false,
  );
}

/** Returns the names of the servers of the closest zone above this one. */
async function findParentServers(resolver: Resolver, zone: string): Promise<readonly string[]> {
  const labels = zone.split('.');
  for (let start = 1; start < labels.length; start++) {
    const servers = await resolver.resolveNs(labels.slice(start).join('.')).catch(noRecords);
    if (servers.length > 0) return servers;
  }
  return [];
}

async function addressesOf(resolver: Resolver, host: string): Promise<readonly string[]> {
  const lookups = [resolver.resolve4(host), resolver.resolve6(host)];
  return (await Promise.all(lookups.map((lookup) => lookup.catch(noRecords)))).flat();
}

function noRecords(error: unknown): readonly string[] {
  if (errorCode(error) === 'ENODATA' || errorCode(error) === 'ENOTFOUND') return [];
  throw error;
}

/** Sends one query for NS records without recursion. Rejects unless the server gives a complete response. */
async function queryNameServers(address: string, zone: string): Promise<DecodedPacket> {
  const id = randomInt(2 ** 16);
  const edns = { udpPayloadSize: UDP_PAYLOAD_BYTES, extendedRcode: 0, ednsVersion: 0, flags: 0, flag_do: false };
  const query = encode({
    type: 'query',
    id,
    questions: [{ type: 'NS', name: zone }],
    additionals: [{ type: 'OPT', name: '.', options: [], ...edns }],
  });
  const signal = AbortSignal.timeout(QUERY_TIMEOUT_MS);
  await using socket = createSocket(isIpv6(address) ? 'udp6' : 'udp4');
  socket.connect(DNS_PORT, address);
  await once(socket, 'connect', { signal });
  socket.send(query);
  const [message] = await once(socket, 'message', { signal });
  const response = decode(message);
  const code = (response.flags ?? 0) & RCODE_MASK;
  if (response.id !== id || response.flag_tc || (code !== NOERROR && code !== NXDOMAIN))
    throw new Error(`the response of ${address} is unusable`);
  return response;
}

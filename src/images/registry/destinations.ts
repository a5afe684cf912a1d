/**
 * Decides where registry requests may go. The daemon sends them from the host's network namespace, so it can reach
 * servers that the user and the registry cannot. Anyone who can run a service can also run a registry.
 */
import { lookup as lookupAll } from 'node:dns/promises';
import { BlockList, isIP, type LookupFunction } from 'node:net';
import { networkInterfaces } from 'node:os';
import { METADATA_ADDRESSES } from '../../model/index.ts';
import { isRoutedToContainer } from '../../os/index.ts';
import { imageError } from '../errors.ts';
import { matchesHostList, type RegistrySettings } from './settings.ts';

/** A server that a request is about to go to. */
export interface Destination {
  readonly url: URL;
  /** True if a registry chose the server, as a token server, the target of a redirect or the location of an upload. */
  readonly isReferred: boolean;
}

/** Builds a list from CIDR ranges. An IPv4 range also covers its IPv4-mapped IPv6 form. */
function ranges(cidrs: readonly string[]): BlockList {
  const list = new BlockList();
  for (const cidr of cidrs) {
    const [address = '', length] = cidr.split('/');
    list.addSubnet(address, Number(length), familyOf(address));
  }
  return list;
}

/** Linux treats the unspecified addresses as loopback. The last range is 127.0.0.0/8 behind NAT64 (RFC 6052). */
const loopback = ranges(['127.0.0.0/8', '0.0.0.0/8', '::/96', '64:ff9b::7f00:0/104']);
const linkLocal = ranges(['169.254.0.0/16', 'fe80::/10', '64:ff9b::a9fe:0/112']);

/** Reports whether a URL names the same server as a registry's base URL, whatever the path. */
export function isSameServer(url: URL, registry: URL): boolean {
  const name = ({ hostname }: URL) => (hostname === 'localhost' ? '127.0.0.1' : hostname);
  return name(url) === name(registry) && portOf(url) === portOf(registry);
}

/**
 * Checks a destination whose host is an IP address or a name under `localhost`. Other names are checked by
 * `checkedLookup`, or are resolved by a proxy.
 *
 * @throws `registry-address-forbidden`
 */
export async function checkDestination(destination: Destination, settings: RegistrySettings): Promise<void> {
  const host = destination.url.hostname.replace(/^\[|\]$/g, '');
  if (isIP(host) !== 0) await checkAddress(host, destination, settings);
  else if (/(^|\.)localhost\.?$/.test(host)) await checkAddress('127.0.0.1', destination, settings);
}

/**
 * Returns a resolver for `net.connect` that fails if the name has a forbidden address. The connection uses the addresses
 * that were checked, so a name server cannot change its answer in between.
 */
export function checkedLookup(destination: Destination, settings: RegistrySettings): LookupFunction {
  return (hostname, options, callback) => {
    const resolve = async () => {
      const found = await lookupAll(hostname, { ...options, all: true });
      for (const { address } of found) await checkAddress(address, destination, settings);
      return found;
    };
    resolve().then(
      (found) => (options.all ? callback(null, found) : callback(null, found[0]?.address ?? '', found[0]?.family)),
      (error) => callback(error, []),
    );
  };
}

async function checkAddress(address: string, destination: Destination, settings: RegistrySettings): Promise<void> {
  const { url } = destination;
  const server = `${url.hostname}:${portOf(url)}`;
  if (matchesHostList(settings.allowedAddresses, server, address)) return;
  const reason = await findObjection(address, destination, settings);
  if (reason !== undefined) throw imageError('registry-address-forbidden', { server, reason });
}

/** A user may name a registry on loopback, because a published port is the usual way to run one in the cluster. */
async function findObjection(
  address: string,
  { url, isReferred }: Destination,
  settings: RegistrySettings,
): Promise<string | undefined> {
  const isIn = (list: BlockList) => list.check(address, familyOf(address));
  if (isIn(linkLocal)) return 'it is a link-local address';
  if (isIn(listOf([...METADATA_ADDRESSES, ...settings.metadataAddresses]))) return "it is a cloud's metadata service";
  if (isReferred && isIn(loopback)) return 'it is a loopback address that a registry or a preview refers to';
  const isThisHost = isIn(loopback) || isIn(ownAddresses());
  if ((isReferred || !isThisHost) && isRoutedToContainer(address, await settings.readRoutes()))
    return 'it is in a container network of this node';
  if (isThisHost && (await settings.isDaemonPort(portOf(url)))) return 'the Ruche daemon listens there';
  return undefined;
}

function ownAddresses(): BlockList {
  const entries = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  return listOf(entries.map(({ address }) => address));
}

function listOf(addresses: readonly string[]): BlockList {
  const list = new BlockList();
  for (const address of addresses) list.addAddress(address, familyOf(address));
  return list;
}

function portOf({ port, protocol }: URL): number {
  if (port !== '') return Number(port);
  return protocol === 'https:' ? 443 : 80;
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return address.includes(':') ? 'ipv6' : 'ipv4';
}

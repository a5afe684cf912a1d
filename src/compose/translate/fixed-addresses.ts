/** Finds the keys that count on a fixed address of a container, which tasks do not have. */
import { formatList } from '../../base/index.ts';
import { parseAddress, parsePrefix, prefixContains } from '../../model/index.ts';
import type { ComposeService } from '../load/schema.ts';
import type { Place, Translation } from './context.ts';

/** More keys than this would hide the advice. */
const MAX_NAMED_KEYS = 5;

/** Returns the keys of a service that can name another container, each with its text. */
function referringKeys({ dns = [], extra_hosts = [], environment = {}, command }: ComposeService): string[][] {
  const variables = Object.entries(environment).map(([name, value]) => [`environment.${name}`, value ?? '']);
  return [
    ['dns', dns.join(' ')],
    ['extra_hosts', extra_hosts.join(' ')],
    ['command', command?.join(' ') ?? ''],
    ...variables,
  ];
}

/** Returns the end of the advice to remove a fixed address. It names the keys that would then lead nowhere. */
export function describeAddressUses(address: string, place: Place): string {
  const keys = Object.entries(place.translation.model.services).flatMap(([key, service]) => {
    const texts = referringKeys(service);
    place.spend('values', texts.length);
    const uses = texts.filter(([, text = '']) => text.match(/[\d.]*\d/g)?.includes(address));
    return uses.map(([name]) => `services.${key}.${name}`);
  });
  return keys.length === 0
    ? ''
    : `; also remove or replace this address in ${formatList(keys.slice(0, MAX_NAMED_KEYS))}`;
}

/**
 * Warns of a DNS server in a subnet of the project. That is no reason to refuse it: a running project may have a second server or
 * need no outside name, and the address may be the virtual IP of a service.
 */
export function checkNameServers({ model, root }: Translation): void {
  // A standalone container on an attachable network can have a fixed address.
  const closed = Object.entries(model.networks ?? {}).filter(
    ([, { attachable, external }]) => !attachable && !external,
  );
  const pools = closed.flatMap(([network, { ipam }]) =>
    (ipam?.config ?? []).map(({ subnet = '' }) => ({ network, subnet })),
  );
  if (pools.length === 0) return;
  const services = Object.entries(model.services);
  // The advice for that key already names this one.
  const fixed = new Set(
    services.flatMap(([, { networks = {} }]) => Object.values(networks).map((each) => each?.ipv4_address)),
  );
  for (const [key, { dns = [] }] of services)
    for (const server of dns.filter((each) => !fixed.has(each))) {
      const place = root.key('services', key, 'dns');
      place.spend('values', pools.length);
      const pool = pools.find(({ subnet }) => prefixContains(parsePrefix(subnet), parseAddress(server)));
      if (pool === undefined) continue;
      place.warn(
        `No task has a fixed address in the network ${pool.network}, so queries to ${server} may get no response. Remove this DNS server.`,
      );
    }
}

// Operators choose these values, and they end up in HAProxy's configuration. Each parser therefore accepts only
// characters that have no meaning there.

import { formatAddress, formatPrefix, parseAddress, parsePrefix, prefixContains } from '../address/address.ts';
import { isRouteHost, parseRouteHost } from '../address/host-name.ts';
import { unicastAddress } from '../address/unicast.ts';
import { durationType, type LabelType } from './value-types.ts';

/** These limits keep the routes of one service, which every node receives, below about 200 kB. */
export const MAX_ROUTE_HOSTS = 20;
const MAX_ADDRESS_RANGES = 100;
const MAX_PATH_LENGTH = 200;

const MAX_PORT = 65_535;

/** The longest time that a route may wait for a task, in milliseconds. */
export const MAX_ROUTE_TIMEOUT_MS = 3_600_000;

const PATH_SEGMENT = /^[\w.~-]+$/;

/** Parses a comma-separated list and removes its duplicates. Returns `undefined` if it is too long or an item is invalid. */
function parseList(text: string, maxItems: number, parseItem: (item: string) => string | undefined) {
  const items = text.split(',', maxItems + 1).map((item) => parseItem(item.trim()));
  const valid = items.filter((item) => item !== undefined);
  return valid.length < items.length || items.length > maxItems ? undefined : [...new Set(valid)];
}

export const hostListType: LabelType<readonly string[]> = {
  name: 'host names',
  expected: `up to ${MAX_ROUTE_HOSTS} host names that are separated by commas, such as example.com,*.example.com, without a scheme, a port or a path`,
  parse: (text) => parseList(text, MAX_ROUTE_HOSTS, parseRouteHost),
};

export const exactHostListType: LabelType<readonly string[]> = {
  name: 'host names',
  expected: `up to ${MAX_ROUTE_HOSTS} host names without wildcards that are separated by commas, such as www.example.com`,
  parse: (text) => (text.includes('*') ? undefined : hostListType.parse(text)),
};

export const hostType: LabelType<string> = {
  name: 'host name',
  expected: 'a host name of a route, such as example.com',
  parse: parseRouteHost,
};

/** The parsed value is in CIDR notation, also for a single address. */
export const addressListType: LabelType<readonly string[]> = {
  name: 'address ranges',
  expected: `up to ${MAX_ADDRESS_RANGES} IP addresses or subnets that are separated by commas, such as 192.0.2.7,10.0.0.0/8`,
  parse: (text) =>
    parseList(text, MAX_ADDRESS_RANGES, (range) => {
      const singleAddress = `${range}/${range.includes(':') ? 128 : 32}`;
      const prefix = parsePrefix(range.includes('/') ? range : singleAddress);
      return prefix && formatPrefix(prefix);
    }),
};

/** No client can reach a node at these addresses. */
const UNROUTABLE_RANGES = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3'];

export const floatingAddressType: LabelType<string> = {
  name: 'IPv4 address',
  expected: 'a routable IPv4 address without a prefix length, such as 192.0.2.100',
  parse: (text) => {
    const address = parseAddress(text);
    const isRoutable = !UNROUTABLE_RANGES.some((range) => prefixContains(parsePrefix(range), address));
    return address?.family === 4 && isRoutable ? formatAddress(address) : undefined;
  },
};

/** Single labels, and the suffixes that are reserved for private use or that ICANN will not delegate. */
const PRIVATE_NAME = /^[^.]+$|\.(test|example|invalid|localhost|local|internal|home\.arpa|lan|home|corp)$/;

/** Whether a host name cannot exist in the public DNS. */
export const isPrivateName = (host: string): boolean => PRIVATE_NAME.test(host);

/** This leaves room for the names of the servers and of ACME challenges. */
const MAX_ZONE_LENGTH = 200;

/** Each name server checks every proxy, and a referral should fit in one packet. */
const MAX_NAME_SERVERS = 5;

export const dnsZoneType: LabelType<string> = {
  name: 'domain',
  expected: 'a lowercase subdomain such as apps.example.com',
  parse: (text) => {
    const isValid = isRouteHost(text) && text.length <= MAX_ZONE_LENGTH && !text.startsWith('*') && text.includes('.');
    return isValid ? text : undefined;
  },
};

export const nameServerListType: LabelType<readonly string[]> = {
  name: 'node IDs',
  expected: `up to ${MAX_NAME_SERVERS} node IDs that are separated by commas`,
  parse: (text) => parseList(text, MAX_NAME_SERVERS, (id) => (/^[a-z0-9]{1,64}$/.test(id) ? id : undefined)),
};

/** The parsed addresses are canonical. */
export const publicAddressesType: LabelType<readonly string[]> = {
  name: 'IP addresses',
  expected: 'an IPv4 address, an IPv6 address, or one of each, such as 203.0.113.7,2001:db8::7',
  parse: (text) => {
    const addresses = parseList(text, 2, unicastAddress);
    const families = new Set(addresses?.map((address) => parseAddress(address)?.family));
    return families.size === addresses?.length ? addresses : undefined;
  },
};

export const portType: LabelType<number> = {
  name: 'port',
  expected: `a port from 1 to ${MAX_PORT}`,
  parse: (text) => (/^[1-9]\d{0,4}$/.test(text) && Number(text) <= MAX_PORT ? Number(text) : undefined),
};

/** The parsed value has no trailing slash, unless it is `/`. */
export const pathPrefixType: LabelType<string> = {
  name: 'path',
  expected: 'a path such as /api/v1, which has only letters, digits and the characters _ . ~ -',
  parse: (text) => {
    if (text === '/') return text;
    if (!text.startsWith('/') || text.length > MAX_PATH_LENGTH) return undefined;
    const path = text.replace(/\/$/, '');
    const isValid = (segment: string) => PATH_SEGMENT.test(segment) && segment !== '.' && segment !== '..';
    return path.slice(1).split('/').every(isValid) ? path : undefined;
  },
};

/** The parsed value is in whole milliseconds. */
export const routeTimeoutType: LabelType<number> = {
  name: 'duration',
  expected: 'a duration from 1s to 1h',
  parse: (text) => {
    const ms = durationType.parse(text);
    return ms !== undefined && ms >= 1_000 && ms <= MAX_ROUTE_TIMEOUT_MS ? Math.round(ms) : undefined;
  },
};

export const MAX_ROUTE_WAIT_MS = 600_000;

/** The parsed value is in whole milliseconds. `off` is 0. */
export const routeWaitType: LabelType<number> = {
  name: 'duration or off',
  expected: 'a duration of at most 10m, or off',
  parse: (text) => {
    const ms = text === 'off' ? 0 : durationType.parse(text);
    return ms !== undefined && ms <= MAX_ROUTE_WAIT_MS ? Math.round(ms) : undefined;
  },
};

/** Where the certificate of a host name comes from. */
export type CertificateSource = 'acme' | 'internal' | `secret:${string}`;

const isSecretSource = (text: string): text is `secret:${string}` => /^secret:[\w.-]{1,64}$/.test(text);

/** Returns the name of the secret that a value of `ruche.http.tls` refers to, if it refers to one. */
export function secretNameOf(tls: string): string | undefined {
  return isSecretSource(tls) ? tls.slice('secret:'.length) : undefined;
}

/** The parsed value is the name of the secret. */
export const secretType: LabelType<string> = { name: 'secret:NAME', expected: 'secret:NAME', parse: secretNameOf };

/** With these limits, a page fits in one buffer of HAProxy after its placeholders are replaced. */
const MAX_PAGE_BYTES = 24 * 1024;
const MAX_PLACEHOLDERS = 20;

export const PAGE_PLACEHOLDER = /\{\{\s*(status|title|message)\s*\}\}/g;

/** A page may have any character, because HAProxy reads it from a file of its own and does not interpret it. */
export const errorPageType: LabelType<string> = {
  name: 'HTML',
  expected: `an HTML page of up to ${MAX_PAGE_BYTES / 1024} KiB with at most ${MAX_PLACEHOLDERS} placeholders`,
  parse: (text) => {
    if (!text.includes('<') || new TextEncoder().encode(text).length > MAX_PAGE_BYTES) return undefined;
    return (text.match(PAGE_PLACEHOLDER) ?? []).length > MAX_PLACEHOLDERS ? undefined : text;
  },
};

export const tlsType: LabelType<CertificateSource | 'passthrough' | 'off'> = {
  name: 'acme, internal, secret:NAME, passthrough, off',
  expected: 'acme, internal, secret:NAME, passthrough or off',
  parse: (text) =>
    text === 'acme' || text === 'internal' || text === 'passthrough' || text === 'off' || isSecretSource(text)
      ? text
      : undefined,
};

export const httpsUrlType: LabelType<string> = {
  name: 'URL',
  expected: 'a URL that starts with https:// and has no user name or query',
  parse: (text) => (/^https:\/\/[\w.:[\]-]{1,260}(\/[\w./~%-]{0,500})?$/.test(text) ? text : undefined),
};

export const emailType: LabelType<string> = {
  name: 'email address',
  expected: 'an email address',
  parse: (text) => (/^[\w.+-]{1,64}@[A-Za-z0-9.-]{1,253}$/.test(text) ? text : undefined),
};

/** Every viewer can read the labels of the swarm, so this type must never accept a private key. */
export const certificateBundleType: LabelType<string> = {
  name: 'PEM',
  expected: 'one or more certificates in PEM format, and nothing else',
  parse: (text) =>
    /^\s*(-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----\s*)+$/.test(text) ? text : undefined,
};

/** The parsed value is the same text. */
export const accessLogType: LabelType<string> = {
  name: 'on, off, local, udp://IP:PORT',
  expected: 'on, off, local, or a syslog server such as udp://192.0.2.7:514',
  parse: (text) => {
    if (['on', 'off', 'local'].includes(text)) return text;
    const [, address = '', port = ''] = /^udp:\/\/([\d.]+):(\d+)$/.exec(text) ?? [];
    return parseAddress(address) !== undefined && portType.parse(port) !== undefined ? text : undefined;
  },
};

export interface NodeLabelSelector {
  readonly key: string;
  readonly value: string;
}

export const nodeLabelType: LabelType<NodeLabelSelector> = {
  name: 'KEY=VALUE',
  expected: 'a node label such as ingress=true',
  parse: (text) => {
    const [, key, value] = /^([\w./-]{1,128})=([\w.:/-]{0,128})$/.exec(text) ?? [];
    return key === undefined || value === undefined ? undefined : { key, value };
  },
};

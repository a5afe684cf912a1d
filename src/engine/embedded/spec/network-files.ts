import { HOST_GATEWAY, isHostLocalAddress } from '../../../model/index.ts';
import { embeddedError } from '../errors.ts';

/** The contents of the files that the engine generates for each container and mounts over the image's versions. */
export interface NetworkFiles {
  readonly hosts: string;
  readonly hostname: string;
  readonly resolvConf: string;
}

export interface NetworkFilesInput {
  readonly hostname: string;
  readonly domainname: string;
  /** The container's IP addresses on its networks. */
  readonly addresses: readonly string[];
  /** Entries in `name:address` form, as for `--add-host`. Swarm services may list several space-separated names. */
  readonly extraHosts: readonly string[];
  /** The address for `host-gateway` entries. Absent if the container cannot reach the host. */
  readonly hostAddress?: string;
  readonly dns: readonly string[];
  readonly dnsSearch: readonly string[];
  readonly dnsOptions: readonly string[];
  readonly hostResolvConf: string;
  /** Whether the container shares the host's network. Otherwise, it cannot reach the host's loopback name servers. */
  readonly isOnHostNetwork?: boolean;
}

const localLines = [
  '127.0.0.1\tlocalhost',
  '::1\tlocalhost ip6-localhost ip6-loopback',
  'fe00::\tip6-localnet',
  'ff00::\tip6-mcastprefix',
  'ff02::1\tip6-allnodes',
  'ff02::2\tip6-allrouters',
];

function hostLine(entry: string, hostAddress: string | undefined): string {
  // Split at the first colon or equals sign. Names contain neither, but IPv6 addresses contain colons.
  const [, names, requested] = /^([^:=]+)[:=](.+)$/.exec(entry) ?? [];
  const address = requested === HOST_GATEWAY ? hostAddress : requested;
  if (requested === HOST_GATEWAY && address === undefined) throw embeddedError('container-host-gateway', { entry });
  if (names === undefined || address === undefined || !/^[0-9a-fA-F.:%]+$/.test(address.replace(/^\[(.*)\]$/, '$1')))
    throw embeddedError('container-host-entry-invalid', { entry });
  return `${address.replace(/^\[(.*)\]$/, '$1')}\t${names}`;
}

/** Returns the fully qualified name and the short name. The domain may come from `domainname` or from `hostname`. */
function hostNames({ hostname, domainname }: NetworkFilesInput): string {
  const full = domainname === '' ? hostname : `${hostname}.${domainname}`;
  const [first = ''] = full.split('.', 1);
  return first === full ? full : `${full} ${first}`;
}

const directiveValues = (text: string, keyword: string): string[] =>
  text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line.split(/\s+/)[0] === keyword)
    .map((line) => line.slice(keyword.length).trim());

/** Returns the name servers for a container that has none of its own. */
function inheritedServers({ hostResolvConf, isOnHostNetwork }: NetworkFilesInput): readonly string[] {
  const listed = directiveValues(hostResolvConf, 'nameserver');
  return isOnHostNetwork ? listed : listed.filter((server) => !isHostLocalAddress(server));
}

/** Generates the contents of a container's /etc/hosts, /etc/hostname and /etc/resolv.conf. */
export function networkFiles(input: NetworkFilesInput): NetworkFiles {
  const names = hostNames(input);
  const addresses = input.addresses.length > 0 ? input.addresses : ['127.0.0.1'];
  const servers = input.dns.length > 0 ? input.dns : inheritedServers(input);
  const search =
    input.dnsSearch.length > 0
      ? input.dnsSearch.filter((name) => name !== '.')
      : directiveValues(input.hostResolvConf, 'search');
  const options = input.dnsOptions.length > 0 ? input.dnsOptions : directiveValues(input.hostResolvConf, 'options');
  const resolvLines = [
    ...servers.map((server) => `nameserver ${server}`),
    ...(search.length > 0 ? [`search ${search.join(' ')}`] : []),
    ...(options.length > 0 ? [`options ${options.join(' ')}`] : []),
  ];
  return {
    hosts: [
      ...localLines,
      ...input.extraHosts.map((entry) => hostLine(entry, input.hostAddress)),
      ...addresses.map((address) => `${address}\t${names}`),
    ]
      .map((line) => `${line}\n`)
      .join(''),
    hostname: `${input.hostname}\n`,
    resolvConf: resolvLines.map((line) => `${line}\n`).join(''),
  };
}

import type { HostConfig } from '../../engine/index.ts';
import { grantsNetAdmin, hasNameServerInSubnets, isLoopbackAddress } from '../../model/index.ts';

/** Whether the engine's resolver forwards queries to the embedded DNS server, or containers query it directly. */
export type DnsMode = 'forwarded' | 'direct';

/**
 * Points a container on cluster networks at the embedded DNS server.
 *
 * That server forwards all other queries to the service's configured name servers. Loopback name servers stay in the
 * container's list, because only the container can reach them. If a configured name server is on one of the task's own
 * networks, all of them stay in the list. The embedded server then refuses external names, so that the resolver moves
 * on to the next server.
 *
 * @param addresses The task's addresses, in CIDR notation.
 * @param ownsRoutes Also keeps all name servers in the list, so that the queries go through the container's VPN.
 */
export function withServiceDiscovery(
  config: HostConfig,
  addresses: readonly string[],
  nameServer: string,
  mode: DnsMode,
  ownsRoutes = grantsNetAdmin(config),
): HostConfig {
  const { Dns = [], DnsOptions = [] } = config;
  return {
    ...config,
    Dns: [nameServer, ...(ownsRoutes || hasNameServerInSubnets(Dns, addresses) ? Dns : Dns.filter(isLoopbackAddress))],
    DnsOptions:
      mode === 'direct' ? withDefaultNdots(DnsOptions) : DnsOptions.filter((option) => !isNdotsOption(option)),
  };
}

/** Defaults to `ndots:0`, as Docker does, so that a name without a dot is queried before search domains are tried. */
function withDefaultNdots(options: readonly string[]): readonly string[] {
  return options.some(isNdotsOption) ? options : [...options, 'ndots:0'];
}

/** With this option set, the engine's resolver does not forward names without a dot, such as service names. */
function isNdotsOption(option: string): boolean {
  return option.startsWith('ndots:');
}

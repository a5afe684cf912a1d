import type { HostConfig } from '../../engine/index.ts';
import { hasOwnNameServer, isLoopbackAddress } from '../../model/index.ts';

/** How an engine answers its containers: it passes their questions on by itself, or they ask who is named to them. */
export type Asking = 'through the engine' | 'directly';

/**
 * A task in networks of the cluster asks where these are known. Name servers that its service chose are asked from there, for all other names;
 * only those in the container itself nobody else can ask. Where one is in the task's own networks, in which it has these addresses, all stays as chosen.
 */
export function askingForServices(
  config: HostConfig,
  addresses: readonly string[],
  nameServer: string,
  asking: Asking,
): HostConfig {
  const { Dns = [], DnsOptions = [] } = config;
  if (hasOwnNameServer(Dns, addresses)) return config;
  return {
    ...config,
    Dns: [nameServer, ...Dns.filter(isLoopbackAddress)],
    DnsOptions: asking === 'directly' ? withDots(DnsOptions) : DnsOptions.filter((option) => !isDots(option)),
  };
}

/** As Docker's: a name without a dot is asked for as it is, before anything of a domain is added. */
function withDots(options: readonly string[]): readonly string[] {
  return options.some(isDots) ? options : [...options, 'ndots:0'];
}

/** An engine that was given this option passes no names without a dot on, as those of services are. */
function isDots(option: string): boolean {
  return option.startsWith('ndots:');
}

import { keyOf, type Numbered, tableOf } from './names.ts';
import type { Batch } from './network.ts';

/** A port that services of the swarm publish on all nodes. */
export interface PublishedPort {
  readonly protocol: 'tcp' | 'udp';
  readonly port: number;
}

/** Of a service as the API shows it, what matters here. */
export interface ShownService {
  readonly Endpoint?: {
    readonly Ports?: readonly {
      readonly Protocol?: string;
      readonly PublishedPort?: number;
      readonly PublishMode?: string;
    }[];
  };
}

/** Ports of one node alone are not the cluster's, and sctp has no sockets here. */
export function publishedPorts(services: readonly ShownService[]): PublishedPort[] {
  return services
    .flatMap(({ Endpoint }) => Endpoint?.Ports ?? [])
    .flatMap(({ Protocol: protocol = 'tcp', PublishedPort: port = 0, PublishMode = 'ingress' }) =>
      port > 0 && PublishMode === 'ingress' && (protocol === 'tcp' || protocol === 'udp') ? [{ protocol, port }] : [],
    );
}

/** Leads these ports of the machine's 127.0.0.1 to a host, and no others. */
export function publishedBatch(lab: Numbered, address: string, ports: readonly PublishedPort[]): Batch {
  const map = `ip ${tableOf(lab)} published`;
  const elements = ports.map(({ protocol, port }) => `${protocol} . ${port} : ${address}`);
  const add = elements.length === 0 ? '' : `add element ${map} { ${elements.join(', ')} }\n`;
  return { program: 'nft', text: `flush map ${map}\n${add}` };
}

/** Part of the lab's table on the machine. Its loopback is for its own processes: hosts never get there. */
export function publishedChains(lab: Numbered): string {
  return `  map published { type inet_proto . inet_service : ipv4_addr; }
  chain to_published {
    type nat hook output priority -100;
    ip daddr 127.0.0.1 dnat ip to meta l4proto . th dport map @published
  }
  chain keep_loopback {
    type filter hook prerouting priority raw;
    iifname "${keyOf(lab)}" ip daddr 127.0.0.0/8 drop
  }
`;
}

import type { Batch } from './batch.ts';
import { type LabRef, labNamespace, labTable } from './names.ts';

/** A port that a swarm service publishes on all nodes. */
export interface PublishedPort {
  readonly protocol: 'tcp' | 'udp';
  readonly port: number;
}

/** The fields of the Engine API's service object that port forwarding uses. */
export interface ApiServicePorts {
  readonly Endpoint?: {
    readonly Ports?: readonly {
      readonly Protocol?: string;
      readonly PublishedPort?: number;
      readonly PublishMode?: string;
    }[];
  };
}

/**
 * Returns the services' ingress ports. Host-mode ports are skipped because they are not cluster-wide, and SCTP ports
 * because Node.js has no SCTP sockets.
 */
export function publishedPorts(services: readonly ApiServicePorts[]): PublishedPort[] {
  return services
    .flatMap(({ Endpoint }) => Endpoint?.Ports ?? [])
    .flatMap(({ Protocol: protocol = 'tcp', PublishedPort: port = 0, PublishMode = 'ingress' }) =>
      port > 0 && PublishMode === 'ingress' && (protocol === 'tcp' || protocol === 'udp') ? [{ protocol, port }] : [],
    );
}

/** Forwards exactly these ports from the machine's 127.0.0.1 to a host, replacing the previous mappings. */
export function publishedBatch(lab: LabRef, address: string, ports: readonly PublishedPort[]): Batch {
  const map = `ip ${labTable(lab)} published`;
  const elements = ports.map(({ protocol, port }) => `${protocol} . ${port} : ${address}`);
  const add = elements.length === 0 ? '' : `add element ${map} { ${elements.join(', ')} }\n`;
  return { program: 'nft', text: `flush map ${map}\n${add}` };
}

/**
 * Returns the port forwarding chains of the lab's table on the machine. They also prevent lab hosts from reaching the
 * machine's loopback addresses.
 */
export function publishedChains(lab: LabRef): string {
  return `  map published { type inet_proto . inet_service : ipv4_addr; }
  chain to_published {
    type nat hook output priority -100;
    ip daddr 127.0.0.1 dnat ip to meta l4proto . th dport map @published
  }
  chain protect_loopback {
    type filter hook prerouting priority raw;
    iifname "${labNamespace(lab)}" ip daddr 127.0.0.0/8 drop
  }
`;
}

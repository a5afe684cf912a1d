// The DNS server runs in its own process, so that the measured CPU time excludes the client.

import { createSocket } from 'node:dgram';
import type { EndpointRecord, NetworkId, NodeId, ServiceId, TaskId } from '../../src/model/index.ts';
import { Resolver } from '../../src/network/dns/resolver.ts';
import { DnsServer } from '../../src/network/dns/server.ts';
import { systemClock } from '../../src/os/index.ts';
import { unusedPort } from '../../test/support/network/ports.ts';

const SERVICES = 1_000;
const TASKS = 10;

const Network = 'bench' as NetworkId;
const nodeId = 'here' as NodeId;

/** Generates the records for all services and tasks on one network. The client is the task at 127.0.0.1. */
function* endpointRecords(): Iterable<EndpointRecord> {
  yield {
    Kind: 'network',
    Network,
    VxlanID: 4097,
    DataPathPort: 4789,
    Name: 'demo',
    Subnets: ['10.0.0.0/8'],
    Internal: false,
    Ingress: false,
  };
  for (let at = 0; at < SERVICES; at++) {
    const ServiceID = `service${at}` as ServiceId;
    const address = (last: number) => `10.${at >> 8}.${at & 255}.${last}/8`;
    yield {
      Kind: 'service',
      Network,
      ID: ServiceID,
      Balance: 'round-robin',
      Names: [ServiceID],
      VirtualIPs: [address(200)],
      Ports: [],
    };
    for (let Slot = 1; Slot <= TASKS; Slot++) {
      const isClient = at === 0 && Slot === 1;
      yield {
        ...{ Kind: 'task', Network, ServiceID, Slot, Interface: 0, IsServing: true },
        ID: `${at}x${Slot}`.padStart(25, '0') as TaskId,
        NodeID: isClient ? nodeId : ('there' as NodeId),
        Addresses: [isClient ? '127.0.0.1/8' : address(Slot)],
      };
    }
  }
}

async function startDns(): Promise<number> {
  const resolver = new Resolver({ clock: systemClock(), servers: async () => [] });
  resolver.update({ nodeId, isFull: true, changed: [...endpointRecords()], removed: [] });
  const fail = (details: unknown): never => {
    throw new Error(JSON.stringify(details));
  };
  const server = new DnsServer({
    resolver,
    log: { warn: fail },
    listenAddress: { address: '127.0.0.1', port: unusedPort() },
  });
  await server.listen();
  return server.port;
}

/** Starts the baseline: a UDP echo server, which does the least work per query that Node.js can. */
async function startEcho(): Promise<number> {
  const socket = createSocket('udp4');
  socket.on('message', (message, from) => socket.send(message, from.port, from.address));
  await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve));
  return socket.address().port;
}

process.on('message', () => process.send?.(process.cpuUsage()));
process.send?.(await (process.argv[2] === 'echo' ? startEcho() : startDns()));

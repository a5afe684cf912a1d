// Runs as a process of its own: what it takes of a processor is the server's alone.
import { createSocket } from 'node:dgram';
import { systemClock } from '../../src/daemon/system.ts';
import type { NetworkFact, NetworkId, NodeId, ServiceId, TaskId } from '../../src/model/index.ts';
import { Resolver } from '../../src/network/dns/resolver.ts';
import { NameServer } from '../../src/network/dns/server.ts';
import { unusedPort } from '../../test/support/network/ports.ts';

const SERVICES = 1_000;
const TASKS = 10;

const Network = 'bench' as NetworkId;
const nodeId = 'here' as NodeId;

/** All services with their tasks in one network; the one who asks is at 127.0.0.1. */
function* facts(): Iterable<NetworkFact> {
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
      const isAsking = at === 0 && Slot === 1;
      yield {
        ...{ Kind: 'task', Network, ServiceID, Slot, Interface: 0, IsServing: true },
        ID: `${at}x${Slot}`.padStart(25, '0') as TaskId,
        NodeID: isAsking ? nodeId : ('there' as NodeId),
        Addresses: [isAsking ? '127.0.0.1/8' : address(Slot)],
      };
    }
  }
}

async function startNames(): Promise<number> {
  const resolver = new Resolver({ clock: systemClock(), servers: async () => [] });
  resolver.know({ nodeId, isWhole: true, changed: [...facts()], gone: [] });
  const fail = (said: unknown): never => {
    throw new Error(JSON.stringify(said));
  };
  const server = new NameServer({ resolver, log: { warn: fail }, place: { address: '127.0.0.1', port: unusedPort() } });
  await server.hold();
  return server.port;
}

/** The least that Node.js can do with a question. */
async function startEcho(): Promise<number> {
  const socket = createSocket('udp4');
  socket.on('message', (message, from) => socket.send(message, from.port, from.address));
  await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve));
  return socket.address().port;
}

process.on('message', () => process.send?.(process.cpuUsage()));
process.send?.(await (process.argv[2] === 'echo' ? startEcho() : startNames()));

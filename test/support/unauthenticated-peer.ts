import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { newSigningRequest } from '../../src/ca/index.ts';
import { systemClock, systemRandom, wallClock } from '../../src/daemon/system.ts';
import type { NodeId } from '../../src/model/index.ts';
import { judgeByRoot } from '../../src/node/identity/peer-authorization.ts';
import { joinCluster } from '../../src/node/lifecycle/join.ts';
import { Peers, tlsNetwork } from '../../src/rpc/index.ts';
import { joinTransport } from '../../src/rpc/transport/agent/stream-transport.ts';
import { type Identity, meansOf } from './rpc/tls-cluster.ts';

/** Who stands at the door of a manager: another machine as far as its port can tell. */

export const clock = systemClock();

const basics = {
  clock,
  random: systemRandom,
  soon: (run: () => void): void => {
    setImmediate(run);
  },
  onRefused: (): void => undefined,
  onFailed: (_method: string, error: unknown): void => {
    throw error;
  },
};

/** A daemon that shows this, and believes whoever answers at `address`. */
export function daemonAs(identity: Identity, address: string, nodeId?: NodeId): Peers {
  const network = tlsNetwork(meansOf(identity), clock);
  return new Peers({ ...basics, ...(nodeId && { nodeId }), network, judge: () => 'manager', addressOf: () => address });
}

/** What `docker swarm join` does, on a machine that calls itself `Hostname`. Gives the node that it became, and its certificate. */
export async function joinAs(Hostname: string, token: string, address: string) {
  const transport = joinTransport({
    ...basics,
    address,
    network: (roots) => tlsNetwork(meansOf({ roots }), clock),
    judge: judgeByRoot(undefined, wallClock),
  });
  const { request, privateKey } = await newSigningRequest();
  const asks = { token, request, availability: 'active', description: { Hostname } } as const;
  const message = { kind: 'join', version: 1, ...asks } as const;
  const joined = await joinCluster({ clock, transport, address, message }, new AbortController().signal);
  const own = { certificate: joined.certificate, privateKey };
  return { nodeId: joined.nodeId, own, roots: joined.rootCertificates };
}

const placeOf = (address: string) => {
  const [host = '', port] = address.split(':');
  return { host, port: Number(port) };
};

/** Comes from an address of its own, so that the manager tells of it apart from others. */
export async function tcpFrom(localAddress: string, address: string): Promise<Socket> {
  const socket = connect({ ...placeOf(address), localAddress });
  await once(socket, 'connect');
  return socket.on('error', () => undefined);
}

export async function tlsFrom(localAddress: string, address: string): Promise<TLSSocket> {
  const socket = connectTls({ socket: await tcpFrom(localAddress, address), rejectUnauthorized: false });
  await once(socket, 'secureConnect');
  return socket.on('error', () => undefined);
}

/** Passes connections on to `address` and keeps what their clients said, each on its own. */
export async function eavesdrop(address: string) {
  const said: Buffer[][] = [];
  const server = createServer((client) => {
    const pieces: Buffer[] = [];
    said.push(pieces);
    const manager = connect(placeOf(address));
    client.on('data', (piece) => pieces.push(piece));
    client.pipe(manager).pipe(client);
    for (const socket of [client, manager]) socket.on('error', () => undefined);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const at = server.address();
  const port = typeof at === 'object' ? at?.port : undefined;
  return { address: `127.0.0.1:${port}`, said, close: () => server.close() };
}

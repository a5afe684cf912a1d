import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { newSigningRequest } from '../../src/ca/index.ts';
import { systemRandom, wallClock } from '../../src/daemon/system.ts';
import type { NodeId } from '../../src/model/index.ts';
import { rootAuthorizer } from '../../src/node/identity/peer-authorization.ts';
import { joinCluster } from '../../src/node/lifecycle/join.ts';
import { rucheVersion } from '../../src/node/lifecycle/node-description.ts';
import { systemClock } from '../../src/os/index.ts';
import { Peers, tlsNetwork } from '../../src/rpc/index.ts';
import { joinTransport } from '../../src/rpc/transport/agent/stream-transport.ts';
import { type Identity, tlsCredentialsOf } from './rpc/tls-cluster.ts';

/** The clock shared by these helpers, which connect to a manager's port as an external host would. */

export const clock = systemClock();

const commonOptions = {
  clock,
  random: systemRandom,
  soon: (run: () => void): void => {
    setImmediate(run);
  },
  onRejected: (): void => undefined,
  onFailed: (_method: string, error: unknown): void => {
    throw error;
  },
};

/** Returns an RPC client that presents this identity and trusts any peer at `address` as a manager. */
export function connectAs(identity: Identity, address: string, nodeId?: NodeId): Peers {
  const network = tlsNetwork(tlsCredentialsOf(identity), clock);
  return new Peers({
    ...commonOptions,
    ...(nodeId && { nodeId }),
    network,
    authorize: () => 'manager',
    addressOf: () => address,
  });
}

/** Performs `docker swarm join` for a host named `Hostname`. Returns the new node's ID and credentials. */
export async function joinAs(Hostname: string, token: string, address: string) {
  const transport = joinTransport({
    ...commonOptions,
    address,
    network: (roots) => tlsNetwork(tlsCredentialsOf({ roots }), clock),
    authorize: rootAuthorizer(undefined, wallClock),
  });
  const { request, privateKey } = await newSigningRequest();
  const description = { Hostname, Internal: { Ruche: rucheVersion('0.0.0') } };
  const joinFields = { token, request, availability: 'active', description } as const;
  const message = { kind: 'join', version: 1, ...joinFields } as const;
  const joined = await joinCluster({ clock, transport, address, message }, new AbortController().signal);
  const credentials = { certificate: joined.certificate, privateKey };
  return { nodeId: joined.nodeId, credentials, roots: joined.rootCertificates };
}

const parseAddress = (address: string) => {
  const [host = '', port] = address.split(':');
  return { host, port: Number(port) };
};

/** Connects from a specific source address, so that the manager reports this peer separately from others. */
export async function tcpFrom(localAddress: string, address: string): Promise<Socket> {
  const socket = connect({ ...parseAddress(address), localAddress });
  await once(socket, 'connect');
  return socket.on('error', () => undefined);
}

export async function tlsFrom(localAddress: string, address: string): Promise<TLSSocket> {
  const socket = connectTls({ socket: await tcpFrom(localAddress, address), rejectUnauthorized: false });
  await once(socket, 'secureConnect');
  return socket.on('error', () => undefined);
}

/** Starts a TCP proxy to `address` that records the bytes sent by each client. */
export async function startRecordingProxy(address: string) {
  const recorded: Buffer[][] = [];
  const server = createServer((client) => {
    const chunks: Buffer[] = [];
    recorded.push(chunks);
    const manager = connect(parseAddress(address));
    client.on('data', (chunk: Buffer) => chunks.push(chunk));
    client.pipe(manager).pipe(client);
    for (const socket of [client, manager]) socket.on('error', () => undefined);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const boundAddress = server.address();
  const port = typeof boundAddress === 'object' ? boundAddress?.port : undefined;
  return { address: `127.0.0.1:${port}`, recorded, close: () => server.close() };
}

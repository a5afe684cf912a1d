import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { clientOptions, peerCertificate, serverOptions } from '../../src/ca/index.ts';
import { systemRandom } from '../../src/daemon/system.ts';
import { systemClock } from '../../src/os/index.ts';
import { type CallMethod, listenTls, opaque, Peers, type StreamMethod, tlsNetwork } from '../../src/rpc/index.ts';
import { type CertifiedNode, clusterWithRoot, member } from '../../test/support/ca/fixtures.ts';

const clock = systemClock();

export const echo: CallMethod<Uint8Array, Uint8Array> = {
  kind: 'call',
  name: 'bench.echo',
  callers: ['manager'],
  channel: 'control',
  maxConcurrent: 4096,
  request: opaque,
  response: opaque,
  timeoutMs: 10_000,
};

export const sink: StreamMethod<Uint8Array, Uint8Array, Uint8Array> = {
  kind: 'stream',
  name: 'bench.sink',
  callers: ['manager'],
  channel: 'bulk',
  maxConcurrent: 4,
  request: opaque,
  up: opaque,
  down: opaque,
  limits: { windowBytes: 4 * 1024 * 1024, messageBytes: 1024 * 1024, queueBytes: 1024 * 1024 },
};

/** Connects two managers in this process over TLS on loopback. */
export async function connectPair() {
  const cluster = await clusterWithRoot(Date.now());
  const [server, client] = [
    await member(cluster, 's', 'manager', Date.now()),
    await member(cluster, 'k', 'manager', Date.now()),
  ];
  const target = server.node.ID;
  const readCertificate: Parameters<typeof tlsNetwork>[0]['readCertificate'] = (socket) =>
    peerCertificate(socket, server.roots);
  const createPeers = ({ node, credentials, roots }: CertifiedNode, addressOf: () => string | undefined): Peers => {
    const fail = (details: unknown): never => {
      throw new Error(`unexpected RPC failure: ${JSON.stringify(details)}`);
    };
    return new Peers({
      nodeId: node.ID,
      network: tlsNetwork({ options: () => clientOptions(credentials, roots), readCertificate }, clock),
      clock,
      random: systemRandom,
      soon: (run) => {
        setImmediate(run);
      },
      authorize: () => 'manager',
      addressOf,
      onRejected: fail,
      onFailed: fail,
    });
  };
  const serverPeers = createPeers(server, () => undefined);
  const options = serverOptions(server.credentials, server.roots);
  const listener = await listenTls({ host: '127.0.0.1', port: 0, options, readCertificate, clock, peers: serverPeers });
  const peers = createPeers(client, () => `127.0.0.1:${listener.port}`);
  serverPeers.handleCall(echo, (request) => request);
  serverPeers.handleStream(sink, async (stream) => {
    for await (const _ of stream);
    stream.end();
  });
  return {
    call: (body: Uint8Array) => peers.call(target, echo, body),
    open: () => peers.open(target, sink, new Uint8Array(0)),
    close: async (): Promise<void> => {
      peers.close('the benchmark has finished');
      serverPeers.close('the benchmark has finished');
      await listener.close();
    },
  };
}

/** Opens a plain TLS connection whose server either echoes or discards what it receives. */
export async function connectPlainTls(isEcho: boolean) {
  const { credentials, roots } = await member(await clusterWithRoot(Date.now()), 's', 'manager', Date.now());
  const sockets: TLSSocket[] = [];
  const listener = createServer(serverOptions(credentials, roots), (socket) => {
    sockets.push(socket);
    socket.setNoDelay(true);
    socket.on('data', (chunk) => isEcho && socket.write(chunk));
    socket.on('end', () => socket.end());
  });
  listener.listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const { port } = listener.address() as AddressInfo; // A TCP server always has an AddressInfo.
  const socket = connect({ ...clientOptions(credentials, roots), host: '127.0.0.1', port });
  await once(socket, 'secureConnect');
  socket.setNoDelay(true);
  sockets.push(socket);
  return {
    socket,
    close: (): void => {
      for (const open of sockets) open.destroy();
      listener.close();
    },
  };
}

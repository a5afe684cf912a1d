import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { clientOptions, serverOptions, shownByPeer } from '../../src/ca/index.ts';
import { systemClock, systemRandom } from '../../src/daemon/system.ts';
import { type CallMethod, listenTls, opaque, Peers, type StreamMethod, tlsNetwork } from '../../src/rpc/index.ts';
import { clusterWithRoot, type Member, member } from '../../test/support/ca/fixtures.ts';

const clock = systemClock();

export const echo: CallMethod<Uint8Array, Uint8Array> = {
  kind: 'call',
  name: 'bench.echo',
  callers: ['manager'],
  lane: 'control',
  mostOpen: 4096,
  request: opaque,
  answer: opaque,
  timeoutMs: 10_000,
};

export const sink: StreamMethod<Uint8Array, Uint8Array, Uint8Array> = {
  kind: 'stream',
  name: 'bench.sink',
  callers: ['manager'],
  lane: 'bulk',
  mostOpen: 4,
  request: opaque,
  up: opaque,
  down: opaque,
  limits: { windowBytes: 4 * 1024 * 1024, messageBytes: 1024 * 1024, queueBytes: 1024 * 1024 },
};

/** Two managers over TLS on loopback, in this process. */
export async function pair() {
  const cluster = await clusterWithRoot(Date.now());
  const [server, client] = [
    await member(cluster, 's', 'manager', Date.now()),
    await member(cluster, 'k', 'manager', Date.now()),
  ];
  const target = server.node.ID;
  const shown: Parameters<typeof tlsNetwork>[0]['shown'] = (socket) => shownByPeer(socket, server.roots);
  const peersOf = ({ node, own, roots }: Member, addressOf: () => string | undefined): Peers => {
    const fail = (what: unknown): never => {
      throw new Error(`nothing is refused here: ${JSON.stringify(what)}`);
    };
    return new Peers({
      nodeId: node.ID,
      network: tlsNetwork({ options: () => clientOptions(own, roots), shown }, clock),
      clock,
      random: systemRandom,
      soon: (run) => {
        setImmediate(run);
      },
      judge: () => 'manager',
      addressOf,
      onRefused: fail,
      onFailed: fail,
    });
  };
  const near = peersOf(server, () => undefined);
  const options = serverOptions(server.own, server.roots);
  const listener = await listenTls({ host: '127.0.0.1', port: 0, options, shown, clock, peers: near });
  const peers = peersOf(client, () => `127.0.0.1:${listener.port}`);
  near.answer(echo, (request) => request);
  near.accept(sink, async (stream) => {
    for await (const _ of stream);
    stream.end();
  });
  return {
    call: (body: Uint8Array) => peers.call(target, echo, body),
    open: () => peers.open(target, sink, new Uint8Array(0)),
    close: async (): Promise<void> => {
      peers.close('the bench is over');
      near.close('the bench is over');
      await listener.close();
    },
  };
}

/** TLS as it comes, whose other end sends back or swallows what it gets. */
export async function bare(isEcho: boolean) {
  const { own, roots } = await member(await clusterWithRoot(Date.now()), 's', 'manager', Date.now());
  const sockets: TLSSocket[] = [];
  const listener = createServer(serverOptions(own, roots), (socket) => {
    sockets.push(socket);
    socket.setNoDelay(true);
    socket.on('data', (piece) => isEcho && socket.write(piece));
    socket.on('end', () => socket.end());
  });
  listener.listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const { port } = listener.address() as AddressInfo; // of TCP
  const socket = connect({ ...clientOptions(own, roots), host: '127.0.0.1', port });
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

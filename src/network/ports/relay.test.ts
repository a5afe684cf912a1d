import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { unusedPort } from '../../../test/support/network/ports.ts';
import type { Backend } from './backends.ts';
import { PortBinder } from './port-binder.ts';

const clock = new ManualClock();
const ports = new PortBinder(clock);
afterEach(() => ports.close());

/** Publishes a port with these backends. */
async function publish(protocol: 'tcp' | 'udp', local: readonly Backend[]): Promise<number> {
  const port = unusedPort();
  ports.setRelayConfig({ ports: { [`${protocol}/${port}`]: { local, remote: [] } }, nodes: [] });
  expect(await ports.bindPorts([`${protocol}/${port}`])).toEqual([]);
  return port;
}

async function serve(handler: (socket: Socket) => void): Promise<Backend> {
  const server = createServer({ allowHalfOpen: true }, handler);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port }; // A TCP server always has an `AddressInfo`.
}

test('skips an unreachable backend, and delivers the full response to a slow, half-closed client', async () => {
  const size = 8_000_000;
  const backend = await serve((socket) => {
    // By default, the iterator would destroy the socket at the end of the request.
    void text(socket.iterator({ destroyOnReturn: false })).then((request) => socket.end(request.padEnd(size, '.')));
  });
  const port = await publish('tcp', [{ host: '127.0.0.1', port: unusedPort() }, backend]);
  for (let attempt = 0; attempt < 2; attempt++) {
    const client = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    client.end('hello');
    await once(client, 'readable');
    const response = await text(client);
    expect([response.slice(0, 5), response.length]).toEqual(['hello', size]);
  }
});

test('applies backpressure when the client does not read', async () => {
  let sent = 0;
  const backend = await serve((socket) => {
    const chunk = Buffer.alloc(1_000_000);
    const send = () =>
      socket.write(chunk, (error) => {
        if (error) return;
        sent += chunk.length;
        send();
      });
    socket.on('error', () => undefined);
    send();
  });
  const client = connect(await publish('tcp', [backend]), '127.0.0.1');
  await once(client, 'connect');
  client.pause();
  let before = -1;
  await expect
    .poll(
      () => {
        const isStalled = sent === before;
        before = sent;
        return isStalled && sent > 0;
      },
      { interval: 200 },
    )
    .toBe(true);
  // The limit allows for the buffers of three sockets.
  expect(sent).toBeLessThan(50_000_000);
  client.destroy();
});

test('closes the client connection when the backend resets', async () => {
  const backend = await serve((socket) => socket.once('data', () => socket.resetAndDestroy()));
  const client = connect(await publish('tcp', [backend]), '127.0.0.1');
  client.on('error', () => undefined).write('hello');
  await once(client, 'close');
});

test("sends a client's datagrams to one backend until the session is idle or the backend is removed", async () => {
  const receivers: string[] = [];
  const backends = await Promise.all(
    ['a', 'b'].map(async (name) => {
      const socket = createSocket('udp4').bind(0, '127.0.0.1');
      await once(socket, 'listening');
      onTestFinished(() => void socket.close());
      socket.on('message', (message, { port, address }) => {
        receivers.push(name);
        socket.send(message, port, address);
      });
      return { host: '127.0.0.1', port: socket.address().port };
    }),
  );
  const port = await publish('udp', backends);
  const client = createSocket('udp4');
  onTestFinished(() => void client.close());
  const exchange = async () => {
    client.send('x', port, '127.0.0.1');
    await once(client, 'message');
    return receivers.splice(0).join();
  };
  const first = await exchange();
  expect(await exchange()).toBe(first);
  clock.advance(30_000);
  const second = await exchange();
  expect([first, second].sort()).toEqual(['a', 'b']);
  const [a, b] = backends;
  const remaining = second === 'a' ? b : a;
  ports.setRelayConfig({ ports: { [`udp/${port}`]: { local: remaining ? [remaining] : [], remote: [] } }, nodes: [] });
  expect(await exchange()).toBe(first);
});

import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { unusedPort } from '../../../test/support/network/ports.ts';
import type { Place } from './backends.ts';
import { PortHolder } from './port-binder.ts';

const clock = new ManualClock();
const ports = new PortHolder(clock);
afterEach(() => ports.close());

/** Publishes a port that leads to these places. */
async function publish(protocol: 'tcp' | 'udp', own: readonly Place[]): Promise<number> {
  const port = unusedPort();
  ports.lead({ ports: { [`${protocol}/${port}`]: { own, others: [] } }, nodes: [] });
  expect(await ports.keep([`${protocol}/${port}`])).toEqual([]);
  return port;
}

async function serve(answer: (socket: Socket) => void): Promise<Place> {
  const server = createServer({ allowHalfOpen: true }, answer);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port }; // a server of TCP
}

test('a client that has said all hears the whole answer, however slowly it reads, and a place where nobody is is passed over', async () => {
  const size = 8_000_000;
  const place = await serve((socket) => {
    void text(socket).then((asked) => socket.end(asked.padEnd(size, '.')));
  });
  const port = await publish('tcp', [{ host: '127.0.0.1', port: unusedPort() }, place]);
  for (let turn = 0; turn < 2; turn++) {
    const client = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    client.end('hello');
    await once(client, 'readable');
    const said = await text(client);
    expect([said.slice(0, 5), said.length]).toEqual(['hello', size]);
  }
});

test('nothing piles up where the client does not read', async () => {
  let sent = 0;
  const place = await serve((socket) => {
    const piece = Buffer.alloc(1_000_000);
    const send = () =>
      socket.write(piece, (error) => {
        if (error) return;
        sent += piece.length;
        send();
      });
    socket.on('error', () => undefined);
    send();
  });
  const client = connect(await publish('tcp', [place]), '127.0.0.1');
  await once(client, 'connect');
  client.pause();
  let before = -1;
  await expect
    .poll(
      () => {
        const isStill = sent === before;
        before = sent;
        return isStill && sent > 0;
      },
      { interval: 200 },
    )
    .toBe(true);
  // What the buffers of three sockets hold.
  expect(sent).toBeLessThan(50_000_000);
  client.destroy();
});

test('a connection ends with its task', async () => {
  const place = await serve((socket) => socket.once('data', () => socket.resetAndDestroy()));
  const client = connect(await publish('tcp', [place]), '127.0.0.1');
  client.on('error', () => undefined).write('hello');
  await once(client, 'close');
});

test('datagrams of a client go to one place until it is silent for long, or the place is gone', async () => {
  const heard: string[] = [];
  const places = await Promise.all(
    ['a', 'b'].map(async (name) => {
      const socket = createSocket('udp4').bind(0, '127.0.0.1');
      await once(socket, 'listening');
      onTestFinished(() => void socket.close());
      socket.on('message', (message, { port, address }) => {
        heard.push(name);
        socket.send(message, port, address);
      });
      return { host: '127.0.0.1', port: socket.address().port };
    }),
  );
  const port = await publish('udp', places);
  const client = createSocket('udp4');
  onTestFinished(() => void client.close());
  const ask = async () => {
    client.send('x', port, '127.0.0.1');
    await once(client, 'message');
    return heard.splice(0).join();
  };
  const first = await ask();
  expect(await ask()).toBe(first);
  clock.advance(30_000);
  const second = await ask();
  expect([first, second].sort()).toEqual(['a', 'b']);
  const [a, b] = places;
  const left = second === 'a' ? b : a;
  ports.lead({ ports: { [`udp/${port}`]: { own: left ? [left] : [], others: [] } }, nodes: [] });
  expect(await ask()).toBe(first);
});

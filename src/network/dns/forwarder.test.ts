import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { Forwarder } from './forwarder.ts';
import { framed, readMessages } from './message.ts';
import type { ServerAddress } from './resolv-conf.ts';

const query = Buffer.from('0007010000010000000000000161076578616d706c650000010001', 'hex');
const responseWith = (code: number) => {
  const response = Buffer.from(query);
  response[2] = 0x81;
  response[3] = code;
  return response;
};

/** A fake upstream DNS server. The test decides what it responds and when. */
class Upstream {
  readonly socket: Socket = createSocket('udp4');

  async open(): Promise<ServerAddress> {
    await once(this.socket.bind(0, '127.0.0.1'), 'listening');
    return { address: '127.0.0.1', port: this.socket.address().port };
  }

  async nextQuery(): Promise<(response: Buffer) => void> {
    const [message, from]: [Buffer, RemoteInfo] = (await once(this.socket, 'message')) as [Buffer, RemoteInfo];
    expect(message).toEqual(query);
    return (response) => this.socket.send(response, from.port, from.address);
  }
}

let clock: ManualClock;
let upstreams: readonly [Upstream, Upstream];
let servers: readonly ServerAddress[];
let forwarder: Forwarder;
beforeEach(async () => {
  clock = new ManualClock();
  upstreams = [new Upstream(), new Upstream()];
  servers = await Promise.all(upstreams.map((upstream) => upstream.open()));
  forwarder = new Forwarder({ clock, servers: async () => servers });
});
afterEach(() => {
  for (const { socket } of upstreams) socket.close();
});

const forward = (client = 'a', isTcp = false) => forwarder.forward({ client, message: query, isTcp, timeoutMs: 4_500 });

test('queries the second server when the first is slow and uses the first response', async () => {
  const response = forward();
  const respond = await upstreams[0].nextQuery();
  const second = upstreams[1].nextQuery();
  clock.advance(1_000);
  await second;
  // A spoofed response has the wrong query ID.
  respond(Buffer.concat([Buffer.from([1, 1]), responseWith(0).subarray(2)]));
  respond(responseWith(0));
  expect(await response).toEqual(responseWith(0));
});

test('tries the next server immediately after an error and returns the first error if all fail', async () => {
  const response = forward();
  (await upstreams[0].nextQuery())(responseWith(2));
  (await upstreams[1].nextQuery())(responseWith(5));
  expect(await response).toEqual(responseWith(2));
  servers = [{ address: '127.0.0.1', port: 1 }];
  expect(await forward()).toBeUndefined();
  expect(await forward('a', true)).toBeUndefined();
  servers = [];
  expect(await forward()).toBeUndefined();
});

test('queries only the custom servers if the request has any', async () => {
  const response = forwarder.forward({
    client: 'a',
    message: query,
    isTcp: false,
    timeoutMs: 4_500,
    servers: servers.slice(1),
  });
  (await upstreams[1].nextQuery())(responseWith(2));
  expect(await response).toEqual(responseWith(2));
});

test('gives up after the timeout', async () => {
  const response = forward();
  await upstreams[0].nextQuery();
  clock.advance(4_500);
  expect(await response).toBeUndefined();
  expect(clock.nextTimer()).toBeUndefined();
});

test('rejects a client over its in-flight limit without affecting other clients', async () => {
  const many = Array.from({ length: 201 }, () => forward('greedy'));
  expect(await Promise.race(many)).toBeUndefined();
  const response = forward('modest');
  upstreams[0].socket.on('message', (_, from) => upstreams[0].socket.send(responseWith(0), from.port, from.address));
  expect(await response).toEqual(responseWith(0));
  clock.advance(4_500);
  await Promise.all(many);
});

test('forwards a TCP query over TCP', async () => {
  const server = createServer(async (stream) => {
    for await (const message of readMessages(stream)) if (message.equals(query)) stream.write(framed(responseWith(0)));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  // A TCP server's address is always an object.
  servers = [{ address: '127.0.0.1', port: (server.address() as { readonly port: number }).port }];
  expect(await forward('a', true)).toEqual(responseWith(0));
  server.close();
});

import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { empty } from '../http/response.ts';
import { type Route, unboundedRoute } from '../http/route.ts';
import { Router } from '../http/router.ts';
import { createHttpServer } from '../http/server.ts';
import { terminalRoute } from './terminal.ts';

test('answers pings, but does not pile up pongs that the client does not read', async () => {
  const input = Promise.withResolvers<void>();
  const start: Route = {
    ...unboundedRoute('POST /exec/{id}/start', 'container', 'exec', () => empty()),
    upgrade: async () => ({
      kind: 'upgrade',
      status: 101,
      statusText: 'UPGRADED',
      headers: {},
      takeOver: async (stream) => void stream.once('data', () => input.resolve()),
    }),
  };
  const server = createHttpServer({
    router: new Router([terminalRoute([start])]),
    middleware: [],
    transport: { kind: 'tcp' },
    log: { warn: () => undefined, error: () => undefined },
    standard: {},
    stopping: new AbortController().signal,
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const accepted = once(server, 'connection');
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/exec/1/ws`);
  onTestFinished(() => {
    client.terminate();
    server.close();
  });
  await once(client, 'open');
  const socket: Socket = (await accepted)[0];
  client.ping();
  await once(client, 'pong');

  // A corked socket keeps its output, as one does whose client has stopped reading.
  socket.cork();
  for (let count = 0; count < 5_000; count++) client.ping(Buffer.alloc(125));
  client.send('x');
  await input.promise;
  expect(socket.writableLength).toBeLessThan(2 * socket.writableHighWaterMark);
});

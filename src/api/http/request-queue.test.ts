import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { waitFor } from '../../../test/support/command.ts';
import { RequestQueue } from './request-queue.ts';

const get = (path: string, headers = 'Host: x\r\n') => `GET ${path} HTTP/1.1\r\n${headers}\r\n`;

/** Starts a server that echoes the body of a request, except that it holds the responses to `/hold`. */
async function start() {
  const state = { parsed: 0, served: [] as string[], held: [] as ServerResponse[] };
  const server = createServer(RequestQueue.serverOptions);
  new RequestQueue(server, (request, response) => {
    state.served.push(request.url ?? '');
    if (request.url === '/hold') state.held.push(response);
    else request.pipe(response);
  });
  const parsedByConnection = new Map<Socket, number>();
  server.on('request', ({ socket }) => {
    state.parsed++;
    parsedByConnection.set(socket, (parsedByConnection.get(socket) ?? 0) + 1);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const send = (text: string) => {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
    let received = '';
    // The server resets the connections that it drops.
    socket.on('error', () => socket.destroy()).on('data', (chunk) => (received += chunk));
    socket.write(text);
    return { socket, closed: new Promise<string>((resolve) => socket.once('close', () => resolve(received))) };
  };
  return { state, send, parsedByConnection };
}

test('starts a pipelined request only after the previous response, and keeps its body', async () => {
  const { state, send } = await start();
  const post = 'POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nConnection: close\r\n\r\nhello';
  const client = send(get('/hold') + get('/second') + post);
  await waitFor('the requests are parsed', async () => state.parsed === 3);
  expect(state.served).toEqual(['/hold']);
  state.held[0]?.end();
  expect(await client.closed).toContain('hello');
  expect(state.served).toEqual(['/hold', '/second', '/echo']);
});

test.each([
  ['requests', get('/').repeat(1_000)],
  ['requests without a host', get('/', '').repeat(1_000)],
  ['requests with an unknown expectation', get('/', 'Host: x\r\nExpect: more\r\n').repeat(1_000)],
])('closes a connection with too many waiting %s', async (_what, text) => {
  const { state, send } = await start();
  expect(await send(get('/hold') + text).closed).toBe('');
  expect(state.served).toEqual(['/hold']);
});

test('closes a connection with too many waiting chunks', async () => {
  const { state, send } = await start();
  const { socket, closed } = send(get('/hold') + get('/', 'Host: x\r\nTransfer-Encoding: chunked\r\n'));
  await once(socket.setNoDelay(), 'connect');
  // Node.js joins the chunks that it reads together.
  while (!socket.destroyed) {
    socket.write('1\r\na\r\n');
    await new Promise(setImmediate);
  }
  expect(await closed).toBe('');
  expect(state.served).toEqual(['/hold']);
});

test('limits the waiting requests of all connections, but lets each have one', async () => {
  const { state, send, parsedByConnection } = await start();
  const flood = Array.from({ length: 30 }, () => send(get('/hold') + get('/').repeat(200)));
  await Promise.any(flood.map(({ closed }) => closed));
  // Node stops parsing the input of a connection when it is closed.
  const isFinished = ([socket, parsed]: [Socket, number]) => socket.destroyed || parsed === 201;
  await waitFor('the flood is parsed', async () => [...parsedByConnection].filter(isFinished).length === 30);
  const floodRequests = state.parsed;
  const client = send(get('/hold') + get('/last', 'Host: x\r\nConnection: close\r\n'));
  await waitFor('the requests are parsed', async () => state.parsed === floodRequests + 2);
  state.held.at(-1)?.end();
  expect((await client.closed).match(/HTTP\/1\.1 200/g)).toHaveLength(2);
});

test('rejects a request without a host or with an unknown expectation', async () => {
  const { send } = await start();
  expect(await send(get('/', '')).closed).toContain('400 Bad Request');
  expect(await send(get('/', 'Host: x\r\nExpect: more\r\n')).closed).toContain('417');
});

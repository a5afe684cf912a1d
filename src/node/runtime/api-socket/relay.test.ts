import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { createRelay } from './relay.ts';

let directory: string;
const servers: Server[] = [];
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-relay-'));
});
afterEach(async () => {
  for (const server of servers.splice(0)) server.close();
  await rm(directory, { recursive: true });
});

async function connectThroughRelay(waitMs: number): Promise<Socket> {
  const relay = createRelay(join(directory, 'daemon'), waitMs).listen(join(directory, 'relay'));
  servers.push(relay);
  const client = connect({ path: join(directory, 'relay'), allowHalfOpen: true });
  await once(relay, 'connection');
  return client;
}

async function acceptAsDaemon(): Promise<Socket> {
  const daemon = createServer({ allowHalfOpen: true }).listen(join(directory, 'daemon'));
  servers.push(daemon);
  const [socket] = await once(daemon, 'connection');
  return socket;
}

test('holds a connection until the daemon listens, and delivers the response after a half-close', async () => {
  const client = await connectThroughRelay(60_000);
  client.end('request');
  const daemon = await acceptAsDaemon();
  daemon.pipe(daemon);
  expect(await text(client)).toBe('request');
});

test('closes a connection if the daemon does not return in time', async () => {
  expect(await text(await connectThroughRelay(1))).toBe('');
});

test('delivers all output and then closes the connection when the daemon closes it', async () => {
  const client = await connectThroughRelay(60_000);
  const daemon = await acceptAsDaemon();
  daemon.end('x'.repeat(4_000_000), () => daemon.destroy());
  expect(await text(client)).toHaveLength(4_000_000);
});

import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { serveJson } from '../../test/support/json-server.ts';
import type { SshSession } from './machine.ts';
import { removeNode } from './remove.ts';

/** Removes the worker `lost`, which is down, and whose last task has mounted the volume `data`. Returns the deleted paths. */
async function removeLostNode(records: readonly object[]): Promise<string[]> {
  const lost = { ID: 'lost', Version: { Index: 1 }, Status: { State: 'down' }, Spec: { Role: 'worker' } };
  const Spec = { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data' }] } };
  const responses: Record<string, unknown> = {
    '/info': { Swarm: { NodeID: 'other' } },
    '/nodes': [lost, { ...lost, ID: 'other', Status: { State: 'ready' } }],
    '/nodes/lost': lost,
    '/tasks': [{ ServiceID: 'db', Slot: 1, Spec, Status: { State: 'running' } }],
    '/ruche/v1/volume-records': records,
  };
  const deleted: string[] = [];
  const server = createServer(({ method, url = '' }, response) => {
    if (method === 'DELETE') deleted.push(url);
    response.setHeader('Content-Type', 'application/json');
    response.end(JSON.stringify(responses[new URL(url, 'http://cluster').pathname] ?? []));
  });
  onTestFinished(() => void server.close());
  const socket = join(tmpdir(), `ruche-remove-${randomUUID()}`);
  await once(server.listen(socket), 'listening');
  const session = { connect: () => Promise.reject(new Error('no route to host')), report: () => undefined };
  const options = {
    force: false,
    moveTo: undefined,
    moveData: () => expect.unreachable(),
    confirmRemoval: () => Promise.resolve(),
  };
  await removeNode(session as unknown as SshSession, socket, 'lost', options);
  return deleted;
}

test('removes a lost node without force only after its standby has taken over', async () => {
  await expect(removeLostNode([])).rejects.toThrow('its tasks use the volumes data');
  const failedOver = { Name: 'data', NodeID: 'other', StandbyID: 'lost' };
  expect(await removeLostNode([failedOver])).toEqual(['/nodes/lost?force=false']);
});

test('with force, demotes and removes a manager that is down and unreachable', async () => {
  const lost = { ID: 'lost', Version: { Index: 1 }, Status: { State: 'down' }, Spec: { Role: 'manager' } };
  const responses: Record<string, unknown> = { '/info': { Swarm: { NodeID: 'other' } }, '/nodes/lost': lost };
  const writes: unknown[] = [];
  const socket = await serveJson(async (request) => {
    if (request.method === 'POST') writes.push(await json(request));
    if (request.method === 'DELETE') writes.push(request.url);
    return responses[request.url ?? ''] ?? [];
  });
  const session = { connect: () => Promise.reject(new Error('no route to host')), report: () => undefined };
  const options = {
    force: true,
    moveTo: undefined,
    moveData: () => expect.unreachable(),
    confirmRemoval: () => Promise.resolve(),
  };
  await removeNode(session as unknown as SshSession, socket, 'lost', options);
  expect(writes).toMatchObject([{ Availability: 'drain' }, { Role: 'worker' }, '/nodes/lost?force=true']);
});

test('changes nothing until another manager has a copy of each needed image', async () => {
  const old = { ID: 'old', Version: { Index: 1 }, Status: { State: 'ready' }, Spec: { Role: 'manager' } };
  const image = { Name: 'shop-web', Services: ['shop_web'], Copies: ['old'] };
  const responses: Record<string, unknown> = {
    '/info': { Swarm: { NodeID: 'other' } },
    '/nodes/old': old,
    '/ruche/v1/images': [image],
  };
  const socket = await serveJson(async (request) => responses[request.url ?? ''] ?? []);
  const reports: string[] = [];
  const session = {
    connect: () => Promise.reject(new Error('no route to host')),
    report(_name: string, message: string) {
      reports.push(message);
      image.Copies.push('other');
    },
  };
  const options = {
    force: false,
    moveTo: undefined,
    moveData: () => expect.unreachable(),
    confirmRemoval: () => expect.unreachable(),
  };
  await expect(removeNode(session as unknown as SshSession, socket, 'old', options)).rejects.toThrow('without SSH');
  expect(reports).toEqual(['waiting: it has the only copy of the image shop-web']);
});

test.each([
  ['data that no move covers', [{ Name: 'old', NodeID: 'old', IsRequired: true, Replicas: [] }], 'no move covers'],
  ['a second move that is impossible', [], 'files cannot move'],
])('refuses %s before the first move stops a service', async (_title, records, message) => {
  const responses: Record<string, unknown> = {
    '/info': { Swarm: { NodeID: 'other' } },
    '/nodes/old': { ID: 'old', Version: { Index: 1 }, Status: { State: 'ready' }, Spec: { Role: 'worker' } },
    '/ruche/v1/volume-records': records,
    '/ruche/v1/nodes/old/data-replicas': ['db', 'files'].map((Name) => ({ Name, ServiceID: Name, Volumes: [Name] })),
  };
  const server = createServer(async (request, response) => {
    const move = request.method === 'POST' ? ((await json(request)) as { Service: string }) : undefined;
    const isRefused = move?.Service === 'files';
    response.writeHead(isRefused ? 400 : 200, { 'Content-Type': 'application/json' });
    response.end(JSON.stringify(isRefused ? { message } : (responses[request.url ?? ''] ?? [])));
  });
  onTestFinished(() => void server.close());
  const socket = join(tmpdir(), `ruche-remove-${randomUUID()}`);
  await once(server.listen(socket), 'listening');
  const options = {
    force: false,
    moveTo: 'other',
    moveData: () => expect.unreachable(),
    confirmRemoval: () => expect.unreachable(),
  };
  await expect(removeNode({} as SshSession, socket, 'old', options)).rejects.toThrow(message);
});

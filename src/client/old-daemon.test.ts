import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { v1 } from '../contract/index.ts';
import { fetchApi } from './api-client.ts';

test.each([
  ['has the endpoint', 'daemon-rejected', 200, { '/ruche/v1/stacks/{name}': { get: {} } }],
  ['has only another method', 'daemon-too-old', 200, { '/ruche/v1/stacks/{name}': { delete: {} } }],
  ['lacks the path', 'daemon-too-old', 200, {}],
  ['has no OpenAPI document', 'daemon-too-old', 404, {}],
  ['is stopping', 'daemon-rejected', 503, {}],
])('the status 404 of a daemon that %s is %s', async (_what, code, status, paths) => {
  const server = createServer(({ url }, response) => {
    if (url === '/ruche/v1/openapi.json') response.writeHead(status).end(JSON.stringify({ paths }));
    else response.writeHead(404).end('{"message":"any wording"}');
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const url = new URL(`tcp://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const request = v1('GET /stacks/{name}', { name: 'shop' });
  await expect(fetchApi({ url }, request)).rejects.toMatchObject({ code });
});

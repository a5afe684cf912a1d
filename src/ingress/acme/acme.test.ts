// The end-to-end tests order certificates from Pebble. These tests cover the responses that Pebble never sends.
import { once } from 'node:events';
import type { RequestListener } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { expect, onTestFinished, test } from 'vitest';
import { createAccountKey, orderCertificate } from './acme.ts';
import { certificateIssuer } from './issuer.ts';

const issuer = certificateIssuer(Date);
const root = await issuer.createCa();
const { privateKey: accountKey } = await createAccountKey();
const { signal } = new AbortController();
const publish = () => expect.unreachable();

/** Starts a CA whose only working resources are the directory and the nonces. */
async function startCa(respond: RequestListener) {
  const { certificate: cert, privateKey: key } = await issuer.issue(root, '127.0.0.1', 3_600_000);
  const server = createServer({ cert, key }, (request, response) => {
    if (request.method === 'POST') return respond(request, response);
    const base = `https://${request.headers.host}`;
    response.setHeader('replay-nonce', 'nonce');
    response.end(JSON.stringify({ newNonce: `${base}/nonce`, newAccount: `${base}/account` }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const directoryUrl = `https://127.0.0.1:${(server.address() as AddressInfo).port}/directory`;
  return { host: 'shop.test', directoryUrl, accountKey, trustedRoots: root.certificate };
}

test('reports a rate limit with its pause, and does not repeat the request', async () => {
  let requests = 0;
  const order = await startCa((_request, response) => {
    requests += 1;
    response.writeHead(429, { 'retry-after': '7200' }).end('{"detail":"too many orders"}');
  });
  await expect(orderCertificate(order, tmpdir(), publish, signal)).rejects.toMatchObject({
    message: expect.stringContaining('too many orders'),
    retryAfterMs: 7_200_000,
  });
  expect(requests).toBe(1);
});

test('ends a request that hangs when the signal aborts', async () => {
  const canceled = new AbortController();
  const order = await startCa(() => canceled.abort());
  await expect(orderCertificate(order, tmpdir(), publish, canceled.signal)).rejects.toThrow('canceled');
});

test('rejects a server whose root is not trusted', async () => {
  const { trustedRoots: _, ...order } = await startCa((_request, response) => response.end());
  await expect(orderCertificate(order, tmpdir(), publish, signal)).rejects.toThrow('unable to verify');
});

// @slow

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { certificateIssuer } from './issuer.ts';

const issuer = certificateIssuer(Date);
const root = await issuer.createCa();
const server = await issuer.issue(root, '127.0.0.1', 3_600_000);

/** The key identifier and the serial number are those of the example in RFC 9773, section 4.1. */
const EXAMPLE_ID = 'aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE';
async function exampleCertificate(): Promise<string> {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'ruche-renewal-'));
  const extension = 'authorityKeyIdentifier=DER:3016801469885B6B87464041E1B37B847BA0AE2CDE01C8D4';
  const key = `-newkey ed25519 -nodes -keyout ${directory.path}/key`;
  const line = `req -x509 ${key} -subj /CN=shop.test -set_serial 0x87654321 -addext ${extension}`;
  return execFileSync('openssl', line.split(' '), { encoding: 'utf8', stdio: 'pipe' });
}
const chain = `${await exampleCertificate()}${root.certificate}`;

async function windowFrom(offersInformation: boolean, status: number, body: object) {
  const ca = createServer({ cert: server.certificate, key: server.privateKey }, ({ url, headers }, response) => {
    const directory = offersInformation ? { renewalInfo: `https://${headers.host}/renewal/` } : {};
    if (url === '/directory') response.end(JSON.stringify(directory));
    else response.writeHead(url === `/renewal/${EXAMPLE_ID}` ? status : 400).end(JSON.stringify(body));
  });
  await once(ca.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => ca.close().closeAllConnections());
  const directoryUrl = `https://127.0.0.1:${(ca.address() as AddressInfo).port}/directory`;
  return issuer.renewalWindow({ directoryUrl, trustedRoots: root.certificate, chain }, new AbortController().signal);
}

const [start, end] = ['2030-01-02T04:00:00Z', '2030-01-03T04:00:00Z'];

test("reads the window under the certificate's identifier", async () => {
  const window = await windowFrom(true, 200, { suggestedWindow: { start, end } });
  expect(window).toEqual({ start: Date.parse(start), end: Date.parse(end) });
});

test('has no window if the CA offers none', async () => {
  expect(await windowFrom(false, 200, {})).toBeUndefined();
  expect(await windowFrom(true, 404, {})).toBeUndefined();
});

test.each([
  [200, { suggestedWindow: { start: end, end: start } }, 'no valid window'],
  [200, {}, 'no valid window'],
  [503, {}, 'status code 503'],
])('fails for status %i with %j', async (status, body, message) => {
  await expect(windowFrom(true, status, body)).rejects.toThrow(message);
});

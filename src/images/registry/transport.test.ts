// The certificate library's dependency injection container needs reflection metadata, so the import order matters.
import 'reflect-metadata';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { join } from 'node:path';
import * as x509 from '@peculiar/x509';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { NO_REGISTRIES, neverAborted, type TestStore, testStore } from '../../../test/support/images/store.ts';
import { DEFAULT_TIMEOUTS, HttpTransport, loadCertificates, readSmallBody } from './transport.ts';

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
let store: TestStore;
let servers: Server[];
let transport: HttpTransport;

beforeEach(async () => {
  store = await testStore();
  servers = [];
});
afterEach(async () => {
  await transport.close();
  for (const server of servers) {
    server.closeAllConnections();
    server.close();
  }
  await store.remove();
});

/** Creates a self-signed certificate for a host name. The certificate is its own CA. */
async function certificateFor(name: string): Promise<{ readonly cert: string; readonly key: string }> {
  const keys = await crypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: `CN=${name}`,
    keys,
    signingAlgorithm: algorithm,
    extensions: [
      new x509.SubjectAlternativeNameExtension([{ type: 'dns', value: name }]),
      new x509.BasicConstraintsExtension(true),
    ],
  });
  const key = x509.PemConverter.encode(await crypto.subtle.exportKey('pkcs8', keys.privateKey), 'PRIVATE KEY');
  return { cert: certificate.toString('pem'), key };
}

async function listen(server: Server): Promise<number> {
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address: AddressInfo | string | null = server.address();
  return typeof address === 'object' && address !== null ? address.port : 0;
}

/** Starts a proxy that tunnels every host to one local port and records each request in `requests`. */
async function proxyTo(port: number, requests: string[]): Promise<string> {
  const proxy = createServer((request, response) => {
    requests.push(`${request.method} ${request.url}`);
    response.end('through the proxy');
  });
  proxy.on('connect', (request: IncomingMessage, client: Socket) => {
    requests.push(`CONNECT ${request.url}`);
    const upstream = connect(port, '127.0.0.1', () => {
      client.write('HTTP/1.1 200 Connection established\r\n\r\n');
      upstream.pipe(client).pipe(upstream);
    });
    upstream.on('error', () => client.destroy());
    client.on('error', () => upstream.destroy());
  });
  return `http://127.0.0.1:${await listen(proxy)}`;
}

const get = async (url: string, isInsecure = false) => {
  const response = await transport.send({
    method: 'GET',
    url,
    registry: url,
    headers: {},
    isInsecure,
    signal: neverAborted,
  });
  return await readSmallBody(response, url);
};

describe('a registry with a self-signed certificate', () => {
  let requests: string[];

  beforeEach(async () => {
    const tls = await certificateFor('registry.test');
    const port = await listen(
      createTlsServer(tls, (_request, response) => response.end('over TLS')) as unknown as Server,
    ); // An HTTPS server has all the methods of an HTTP server.
    requests = [];
    await mkdir(join(store.directory, 'registry.test'));
    await writeFile(join(store.directory, 'registry.test', 'ca.crt'), tls.cert);
    await writeFile(join(store.directory, 'registry.test', 'client.cert'), tls.cert);
    await writeFile(join(store.directory, 'registry.test', 'client.key'), tls.key);
    const proxy = await proxyTo(port, requests);
    const settings = {
      ...NO_REGISTRIES,
      certificateDirectories: [store.directory],
      proxy: { http: proxy, https: proxy },
    };
    transport = new HttpTransport(settings, DEFAULT_TIMEOUTS);
  });

  test('is trusted through the CA in its certificate directory, also behind a proxy', async () => {
    expect(await get('https://registry.test/v2/')).toBe('over TLS');
    expect(requests).toEqual(['CONNECT registry.test:443']);
    const files = await loadCertificates([store.directory], 'registry.test');
    expect(files.ca).toHaveLength(1);
    expect(files.key).toContain('PRIVATE KEY');
  });

  test('is rejected under a different name unless it is marked insecure', async () => {
    await expect(get('https://other.test/v2/')).rejects.toMatchObject({
      code: 'registry-unreachable',
      message: expect.stringContaining('tls: failed to verify certificate'),
    });
    expect(await get('https://other.test/v2/', true)).toBe('over TLS');
  });

  test('sends plain HTTP requests to the proxy without a tunnel', async () => {
    expect(await get('http://plain.test/v2/')).toBe('through the proxy');
    expect(requests).toEqual(['GET http://plain.test/v2/']);
  });
});

test('applies a CA that is added to or removed from any certificate directory at the next request', async () => {
  const tls = await certificateFor('localhost');
  const port = await listen(createTlsServer(tls, (_request, response) => response.end('ok')) as unknown as Server); // See above.
  const certificateDirectories = ['ruche', 'docker'].map((name) => join(store.directory, name));
  transport = new HttpTransport({ ...NO_REGISTRIES, certificateDirectories }, DEFAULT_TIMEOUTS);
  for (const directory of certificateDirectories) {
    await expect(get(`https://localhost:${port}/`)).rejects.toThrow(`certs.d/localhost:${port}/ca.crt`);
    await mkdir(join(directory, `localhost:${port}`), { recursive: true });
    await writeFile(join(directory, `localhost:${port}`, 'ca.crt'), tls.cert);
    expect(await get(`https://localhost:${port}/`)).toBe('ok');
    await rm(directory, { recursive: true });
  }
});

describe('redirects', () => {
  test('rejects redirect loops, non-HTTP targets and downgrades from HTTPS to HTTP', async () => {
    transport = new HttpTransport(NO_REGISTRIES, DEFAULT_TIMEOUTS);
    const port = await listen(
      createServer((request, response) => {
        response.writeHead(302, request.url === '/file' ? { location: 'file:///etc/passwd' } : { location: '/again' });
        response.end();
      }),
    );
    await expect(get(`http://127.0.0.1:${port}/`)).rejects.toThrow('more than 5 redirects');
    await expect(get(`http://127.0.0.1:${port}/file`)).rejects.toThrow('it redirects to file:');
    const tls = await certificateFor('localhost');
    const secure = await listen(
      createTlsServer(tls, (_request, response) =>
        response.writeHead(302, { location: `http://127.0.0.1:${port}/` }).end(),
      ) as unknown as Server, // An HTTPS server has all the methods of an HTTP server.
    );
    await mkdir(join(store.directory, `localhost:${secure}`));
    await writeFile(join(store.directory, `localhost:${secure}`, 'ca.crt'), tls.cert);
    await transport.close();
    transport = new HttpTransport({ ...NO_REGISTRIES, certificateDirectories: [store.directory] }, DEFAULT_TIMEOUTS);
    await expect(get(`https://localhost:${secure}/`)).rejects.toThrow('it redirects from https to http');
  });
});

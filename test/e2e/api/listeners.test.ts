import { mkdtemp, rm } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { createTestAuthority } from '../../support/certificates.ts';
import { run, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';

let directory: string;
let daemon: Daemon | undefined;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-tls-'));
});
afterEach(async () => {
  await daemon?.dispose();
  daemon = undefined;
  await rm(directory, { recursive: true });
});

/** Starts a daemon that also listens on a loopback port. Returns the daemon and the port. */
async function startWithTcpListener(flags: readonly string[]): Promise<{ daemon: Daemon; port: string }> {
  const started = await Daemon.start({
    engine: 'embedded',
    flags: ['--listen', '127.0.0.1:0', ...flags],
  });
  daemon = started;
  // The daemon's output arrives independently of its API responses, so the port may not have been read yet.
  const port = await waitFor(
    'the daemon prints its port',
    async () => /tcp:\/\/127\.0\.0\.1:(\d+)/.exec(started.output)?.[1],
  );
  return { daemon: started, port };
}

describe('TLS with client certificates', () => {
  test('accepts only clients with a certificate from the configured CA', async () => {
    const [trustedCa, untrustedCa] = [
      await createTestAuthority(directory, 'ours'),
      await createTestAuthority(directory, 'strange'),
    ];
    const server = await trustedCa.issue('server');
    const tls = ['--tlsverify', '--tlscacert', trustedCa.caFile, '--tlscert', server.cert, '--tlskey', server.key];
    const { daemon, port } = await startWithTcpListener(tls);
    const docker = (files: readonly string[]) => {
      const host = ['-H', `tcp://127.0.0.1:${port}`, '--tls', '--tlsverify', '--tlscacert', trustedCa.caFile];
      return run('docker', [...host, ...files, 'version', '--format', '{{.Server.APIVersion}}']);
    };
    const [trustedClient, untrustedClient] = [await trustedCa.issue('friend'), await untrustedCa.issue('foe')];
    const withCertificate = ({ cert, key }: typeof trustedClient) => docker(['--tlscert', cert, '--tlskey', key]);

    expect(await withCertificate(trustedClient)).toMatchObject({
      status: 0,
      stdout: expect.stringMatching(/^1\.\d+\n$/),
    });
    expect(await withCertificate(untrustedClient)).toMatchObject({
      status: 1,
      stderr: expect.stringMatching(/certificate/),
    });
    const anonymous = await run('docker', ['-H', `tcp://127.0.0.1:${port}`, '--tls', 'version']);
    expect(anonymous.status).not.toBe(0);
    const plain = await run('docker', ['-H', `tcp://127.0.0.1:${port}`, 'version']);
    expect(plain.status).not.toBe(0);
    expect((await daemon.get('/_ping')).status).toBe(200);
  });
});

describe('plain TCP on loopback with --insecure-loopback', () => {
  test('serves local clients but rejects browser requests with a foreign Origin or Host', async () => {
    const { port } = await startWithTcpListener(['--insecure-loopback']);
    const host = `127.0.0.1:${port}`;
    const docker = await run('docker', ['-H', `tcp://${host}`, 'version', '--format', '{{.Server.APIVersion}}']);
    expect(docker.status).toBe(0);
    const statusOf = async (headers: Readonly<Record<string, string>>) => (await get(host, headers)).status;
    expect(await statusOf({ host })).toBe(200);
    expect(await statusOf({ host: `localhost:${port}` })).toBe(200);
    expect(await statusOf({ host, origin: `http://${host}` })).toBe(200);
    expect(await statusOf({ host: 'evil.example' })).toBe(403);
    expect(await statusOf({ host, origin: 'https://evil.example' })).toBe(403);
    expect(await statusOf({ host, origin: 'null' })).toBe(403);
  });
});

/** Sends a ping with the specified headers and returns its status. */
function get(authority: string, headers: Readonly<Record<string, string>>): Promise<{ readonly status: number }> {
  const [hostname, port] = authority.split(':');
  return new Promise((resolve, reject) => {
    const call = request({ hostname, port, path: '/_ping', headers, agent: false }, (response) => {
      response.resume();
      response.once('end', () => resolve({ status: response.statusCode ?? 0 }));
    });
    call.once('error', reject).end();
  });
}

test.each([
  ['without TLS or --insecure-loopback', [], 'refusing to serve the API on tcp://'],
  ['with --insecure-loopback on a non-loopback address', ['--insecure-loopback', '--listen', '0.0.0.0:0'], 'loopback'],
  ['with TLS but no certificate files', ['--tlsverify'], 'tlsCa'],
])('fails to start with a TCP listener %s', async (_description, flags, message) => {
  await expect(startWithTcpListener(flags)).rejects.toThrow(message);
});

import { mkdtemp, rm } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { makeAuthority } from '../../support/certificates.ts';
import { run, until } from '../../support/command.ts';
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

/** A daemon that also listens on a port of loopback, and that port. */
async function listening(flags: readonly string[]): Promise<{ daemon: Daemon; port: string }> {
  const started = await Daemon.start({
    engine: 'embedded',
    flags: ['--listen', '127.0.0.1:0', ...flags],
  });
  daemon = started;
  // What it says of itself comes by another way than its answers, and may be read after them.
  const port = await until(
    'the daemon tells its port',
    async () => /tcp:\/\/127\.0\.0\.1:(\d+)/.exec(started.output)?.[1],
  );
  return { daemon: started, port };
}

describe('TLS with client certificates', () => {
  test('serves who has one of the right authority, and nobody else', async () => {
    const [ours, strange] = [await makeAuthority(directory, 'ours'), await makeAuthority(directory, 'strange')];
    const server = await ours.issue('server');
    const tls = ['--tlsverify', '--tlscacert', ours.caFile, '--tlscert', server.cert, '--tlskey', server.key];
    const { daemon, port } = await listening(tls);
    const docker = (files: readonly string[]) => {
      const host = ['-H', `tcp://127.0.0.1:${port}`, '--tls', '--tlsverify', '--tlscacert', ours.caFile];
      return run('docker', [...host, ...files, 'version', '--format', '{{.Server.APIVersion}}']);
    };
    const [friend, foe] = [await ours.issue('friend'), await strange.issue('foe')];
    const withCertificate = ({ cert, key }: typeof friend) => docker(['--tlscert', cert, '--tlskey', key]);

    expect(await withCertificate(friend)).toMatchObject({ status: 0, stdout: expect.stringMatching(/^1\.\d+\n$/) });
    expect(await withCertificate(foe)).toMatchObject({ status: 1, stderr: expect.stringMatching(/certificate/) });
    const anonymous = await run('docker', ['-H', `tcp://127.0.0.1:${port}`, '--tls', 'version']);
    expect(anonymous.status).not.toBe(0);
    const plain = await run('docker', ['-H', `tcp://127.0.0.1:${port}`, 'version']);
    expect(plain.status).not.toBe(0);
    expect((await daemon.get('/_ping')).status).toBe(200);
  });
});

describe('a port of loopback without TLS, by explicit flag', () => {
  test('serves local programs, and no web page: a foreign Origin or Host is refused', async () => {
    const { port } = await listening(['--insecure-loopback']);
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

/** Status of a ping with these headers. */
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
  ['without TLS and without the flag', [], 'refusing to serve the API on tcp://'],
  ['with the flag, but beyond loopback', ['--insecure-loopback', '--listen', '0.0.0.0:0'], 'loopback'],
  ['with TLS, but without files', ['--tlsverify'], 'tlsCa'],
])('%s a port is refused at the start', async (_what, flags, words) => {
  await expect(listening(flags)).rejects.toThrow(words);
});

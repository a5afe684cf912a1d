import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { writeReport } from './report.ts';

let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-report-'));
  return async () => {
    vi.restoreAllMocks();
    process.exitCode = undefined;
    await rm(directory, { recursive: true });
  };
});

/** Writes a report, unpacks it with tar, and returns its documents by name. */
async function unpackReport(): Promise<Record<string, unknown>> {
  const daemonLog = join(directory, 'daemon.log');
  await writeFile(daemonLog, `${JSON.stringify({ reason: 'exec: "app -p planted"' })}\ncrash with SWMTKN-1-planted\n`);
  vi.spyOn(process, 'cwd').mockReturnValue(directory);
  vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const output = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  await writeReport({ socket: join(directory, 'api.sock'), daemonLog }, async () => []);

  const archive = join(directory, String(output.mock.lastCall?.[0]).trim());
  expect((await stat(archive)).mode & 0o777).toBe(0o600);
  execFileSync('tar', ['-xzf', archive, '-C', directory]);
  const unpacked = archive.replace(/\.tar\.gz$/, '');
  const documents: Record<string, unknown> = {};
  for (const file of await readdir(unpacked))
    documents[basename(file, '.json')] = JSON.parse(await readFile(join(unpacked, file), 'utf8'));
  return documents;
}

const localParts = {
  versions: expect.objectContaining({ nodejs: process.versions.node }),
  doctor: [],
  'daemon-log': [{ reason: 'exec: "[hidden]"' }, 'crash with SWMTKN-[hidden]'],
};

test('the archive has every part, without the values of variables', async () => {
  const services = [{ Spec: { TaskTemplate: { ContainerSpec: { Env: ['DSN=planted'] } } } }];
  const server = createServer(({ url = '' }, response) => {
    const body = url.endsWith('/services') ? services : { Message: 'cannot reach planted' };
    response.setHeader('content-type', 'application/json').end(JSON.stringify(body));
  });
  await once(server.listen(join(directory, 'api.sock')), 'listening');
  onTestFinished(() => server.close().closeAllConnections());

  const redacted = { Message: 'cannot reach [hidden]' };
  const daemonParts = { 'daemon-version': redacted, status: redacted, history: redacted };
  expect(await unpackReport()).toEqual({ ...localParts, ...daemonParts, missing: {} });
  expect(process.exitCode).toBeUndefined();
});

test('without a daemon, the archive has the local parts and names the others', async () => {
  const reason = expect.stringContaining('api.sock');
  const missing = { 'daemon-version': reason, status: reason, history: reason };
  expect(await unpackReport()).toEqual({ ...localParts, missing });
  expect(process.exitCode).toBe(2);
});

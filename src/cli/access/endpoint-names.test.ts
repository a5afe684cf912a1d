import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { beforeEach, expect, test, vi } from 'vitest';
import { serveJson } from '../../../test/support/json-server.ts';
import { createProgram } from '../program.ts';
import { describeRestoredNames, preferredUrl } from './endpoint-names.ts';

/** It has no aliases, and it reaches no machine. */
const FAKE_SSH = `#!/bin/sh
[ "$1" = -G ] || exit 255
for host; do :; done
echo "hostname $host"
`;

beforeEach(async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-endpoint-names-'));
  await writeFile(join(directory, 'ssh'), FAKE_SSH, { mode: 0o755 });
  vi.stubEnv('PATH', directory);
  return async () => {
    vi.unstubAllEnvs();
    await rm(directory, { recursive: true });
  };
});

const manager = (ID: string, target: string) => ({
  ID,
  Version: { Index: 1 },
  Status: { State: 'down' },
  Description: { Hostname: ID },
  Spec: { Role: 'manager', Labels: { 'ruche.ssh': target } },
});

/** Runs a command for the manager `old`, beside which a manager at 192.0.2.2 remains. */
async function run(line: string, target: string, Names: readonly string[], Role = 'admin') {
  const responses: Record<string, unknown> = {
    '/info': { Swarm: { NodeID: 'other' } },
    '/nodes/old': manager('old', target),
    '/nodes': [manager('other', 'root@192.0.2.2')],
    '/ruche/v1/session': { User: { Grants: [{ Role }] } },
    '/ruche/v1/endpoint': { Version: 7, Enabled: true, Names },
    '/ruche/v1/local-snapshots': { Snapshots: [], Missing: [] },
  };
  const updates: unknown[] = [];
  const socket = await serveJson(async (request) => {
    if (request.method === 'POST' && request.url === '/ruche/v1/endpoint') updates.push(await json(request));
    return responses[request.url ?? ''] ?? [];
  });
  using _stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  await createProgram().parseAsync([...line.split(' '), 'old', '--socket', socket], { from: 'user' });
  return { updates, notes: stderr.mock.calls.map(([text]) => text).join('') };
}

test.each([
  ['node rm', '192.0.2.1'],
  ['node rm', 'old.example.com'],
  ['node update --role worker', '192.0.2.1'],
])('"%s" removes the name %s from the endpoint, and says so', async (line, host) => {
  const { updates, notes } = await run(line, `root@${host}`, ['ruche.example.com', host, '192.0.2.2']);
  expect(updates).toEqual([{ Version: 7, Names: ['ruche.example.com', '192.0.2.2'] }]);
  expect(notes).toContain(`Removed ${host} from`);
});

test('keeps an address that another manager shares behind a NAT', async () => {
  expect(await run('node rm', 'root@192.0.2.2:2201', ['192.0.2.2'])).toEqual({
    updates: [],
    notes: expect.not.stringContaining('endpoint'),
  });
});

test('keeps a DNS name that may stand for the cluster, and prints the command that removes it', async () => {
  const { updates, notes } = await run('node rm', 'root@shop.test', ['shop.test', '*.a.test', '192.0.2.2']);
  expect(updates).toEqual([]);
  expect(notes).toContain("ruche endpoint enable --name '*.a.test' --name 192.0.2.2");
});

test('only warns a user who may not change the endpoint', async () => {
  const result = await run('node rm', 'root@192.0.2.1', ['192.0.2.1'], 'operator');
  expect(result).toEqual({ updates: [], notes: expect.stringContaining('ask an administrator') });
});

test('only warns if the names cannot be updated', async () => {
  const { notes } = await run('node rm', 'not a target', ['192.0.2.1']);
  expect(notes).toMatch(/Warning: .* ruche endpoint status/);
});

test('a restore warns about the names that belong to none of the new managers', () => {
  expect(describeRestoredNames(['new'], ['new'])).toBeUndefined();
  expect(describeRestoredNames(['lost', 'new'], ['new'])).toMatch(/lists lost\..* enable --name new$/);
});

test.each(['node rm', 'node update --role worker'])(
  '"%s" warns of the CA key, and names the nodes that miss the change',
  async (line) => {
    const { notes } = await run(line, 'root@192.0.2.1', []);
    expect(notes).toContain('the disk of old may still have the CA key');
    expect(notes).toContain('still take old for a manager: other.');
  },
);

test.each([
  [['10.0.0.1', '10.0.0.5'], '10.0.0.5', '10.0.0.5'],
  [['old.example', 'new.example'], 'new.example', 'new.example'],
  [['ruche.example', '[fd00::5]'], '[fd00::5]', 'ruche.example'],
  [['10.0.0.1', '10.0.0.5'], 'localhost', '10.0.0.1'],
])('among %j, a login at %s gives users %s', (hosts, login, expected) => {
  const urls = hosts.map((host) => `https://${host}:2443`);
  expect(preferredUrl(urls, `${login}:2443`)).toBe(`https://${expected}:2443`);
});

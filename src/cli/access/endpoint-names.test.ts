import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { beforeEach, expect, test, vi } from 'vitest';
import { serveJson } from '../../../test/support/json-server.ts';
import { createProgram } from '../program.ts';
import { resolveDaemon } from '../shared/connection.ts';
import { describeRestoredNames, preferredUrl, recordSshHosts } from './endpoint-names.ts';

/** It has one alias, and it reaches no machine. */
const FAKE_SSH = `#!/bin/sh
[ "$1" = -G ] || exit 255
for host; do :; done
[ "$host" != alias ] || host=198.51.100.1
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

/**
 * Runs a command for the manager `old`, beside which a manager at 192.0.2.2 remains.
 *
 * @param remaining The names that the managers leave.
 */
async function run(line: string, target: string, names: readonly string[], remaining = names) {
  const lists = [names];
  const responses: Record<string, unknown> = {
    '/info': { Swarm: { NodeID: 'other' } },
    '/nodes/old': manager('old', target),
    '/nodes': [manager('other', 'root@192.0.2.2')],
    '/ruche/v1/session': { User: { Grants: [{ Role: 'admin' }] } },
    '/ruche/v1/local-snapshots': { Snapshots: [], Missing: [] },
  };
  const socket = await serveJson(async ({ url = '' }) =>
    url === '/ruche/v1/endpoint' ? { Names: lists.pop() ?? remaining } : (responses[url] ?? []),
  );
  using _stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  await createProgram().parseAsync([...line.split(' '), 'old', '--socket', socket], { from: 'user' });
  return { notes: stderr.mock.calls.map(([text]) => text).join('') };
}

test.each(['node rm', 'node update --role worker'])('"%s" reports a name that it has removed', async (line) => {
  const { notes } = await run(line, 'root@192.0.2.1', ['192.0.2.1', '192.0.2.2'], ['192.0.2.2']);
  expect(notes).toContain('Removed 192.0.2.1 from');
});

test('prints nothing about an address that another manager shares behind a NAT', async () => {
  expect((await run('node rm', 'root@192.0.2.2:2201', ['192.0.2.2'])).notes).not.toContain('endpoint');
});

test('prints the command that removes a name which the managers have kept', async () => {
  const { notes } = await run('node rm', 'root@shop.test', ['shop.test', '*.a.test', '192.0.2.2']);
  expect(notes).toContain("ruche endpoint enable --name '*.a.test' --name 192.0.2.2");
});

test('records the host behind the SSH alias of a manager, and no other', async () => {
  const nodes = [manager('aliased', 'root@alias'), manager('plain', 'root@192.0.2.2:2201')];
  const updates: unknown[] = [];
  const socket = await serveJson(async (request) => {
    if (request.method === 'POST') updates.push([request.url, await json(request)]);
    return request.url === '/nodes' ? nodes : nodes[0];
  });
  await recordSshHosts(await resolveDaemon({ socket }));
  const Labels = { 'ruche.ssh': 'root@alias', 'ruche.ssh-host': '198.51.100.1' };
  expect(updates).toEqual([['/nodes/aliased/update?version=1', { Role: 'manager', Labels }]]);
});

test('only warns if the names cannot be checked', async () => {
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

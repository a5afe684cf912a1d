import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { NodeId } from '../../model/index.ts';
import { readMember, readNodeId, writeMember } from './member-file.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-member-'));
});
afterEach(() => rm(directory, { recursive: true }));

const member = {
  nodeId: 'n'.repeat(25) as NodeId,
  role: 'manager',
  advertiseHost: '10.0.0.1',
  advertisePort: 2377,
  listenHost: '0.0.0.0',
  listenPort: 2377,
  managers: [],
} as const;

test('reads back a written member, and returns undefined without a file', async () => {
  const path = join(directory, 'member.json');
  expect(await readMember(path)).toBeUndefined();
  await writeMember(path, member);
  expect(await readMember(path)).toEqual(member);
  const managers = [{ nodeId: 'm'.repeat(25) as NodeId, address: '10.0.0.9:2377' }];
  await writeMember(path, { ...member, role: 'worker', managers });
  expect(await readMember(path)).toEqual({ ...member, role: 'worker', managers });
  await writeMember(path, { ...member, engine: 'docker', dataPathHost: '10.1.0.1' });
  expect(await readMember(path)).toEqual({ ...member, engine: 'docker', dataPathHost: '10.1.0.1' });
});

test.each([
  '',
  '{"version":2',
  '{"version":2}',
  '{"version":3}',
  '{"version":2,"nodeId":"x"}',
  '[]',
  JSON.stringify({ version: 2, ...member, engine: 'podman' }),
  JSON.stringify({ version: 2, ...member, role: 'boss' }),
  JSON.stringify({ version: 2, ...member, managers: [{}] }),
])('rejects %j with an error that names the file', async (text) => {
  const path = join(directory, 'member.json');
  await writeFile(path, text);
  await expect(readMember(path)).rejects.toThrow(path);
});

test('rejects an earlier format version with advice, but still finds its node ID', async () => {
  const path = join(directory, 'member.json');
  await writeFile(path, JSON.stringify({ version: 1, ...member }));
  await expect(readMember(path)).rejects.toThrow(/format version 1.*requires 2.*ruche leave --force/);
  expect(await readNodeId(path)).toBe(member.nodeId);
});

import { mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { NodeId } from '../../model/index.ts';
import { type Member, writeMember } from './member-file.ts';
import { requireSameEngine } from './preflight.ts';
import { SwarmDirectory } from './swarm-directory.ts';

let stateDirectory: string;
let directory: SwarmDirectory;
beforeEach(async () => {
  stateDirectory = await mkdtemp(join(tmpdir(), 'ruche-same-engine-'));
  directory = new SwarmDirectory(stateDirectory);
});
afterEach(() => rm(stateDirectory, { recursive: true }));

const member: Member = {
  nodeId: 'n'.repeat(25) as NodeId,
  role: 'manager',
  advertiseHost: '10.0.0.1',
  advertisePort: 2377,
  listenHost: '0.0.0.0',
  listenPort: 2377,
  managers: [],
};

test('a node in no swarm takes any engine', async () => {
  await requireSameEngine({ stateDirectory, engine: 'docker' });
});

test('a member, and one that leaves, goes on with the engine that it was made with and with no other', async () => {
  await directory.make();
  await writeMember(directory.memberFile, { ...member, engine: 'docker' });
  const refused = {
    code: 'engine-changed',
    message: expect.stringMatching(/--engine docker.*docker swarm leave --force/),
  };
  await requireSameEngine({ stateDirectory, engine: 'docker' });
  await expect(requireSameEngine({ stateDirectory, engine: 'embedded' })).rejects.toMatchObject(refused);
  await rename(directory.memberFile, directory.leavingFile);
  await requireSameEngine({ stateDirectory, engine: 'docker' });
  await expect(requireSameEngine({ stateDirectory, engine: 'embedded' })).rejects.toMatchObject(refused);
});

test('a member of a version that kept no engine, or whose file is damaged, is left to who takes it up', async () => {
  await mkdir(directory.path);
  await writeMember(directory.memberFile, member);
  await requireSameEngine({ stateDirectory, engine: 'docker' });
  await writeFile(directory.memberFile, '{');
  await requireSameEngine({ stateDirectory, engine: 'docker' });
});

import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ownPlace } from '../../../test/support/node/listen-address.ts';
import { initAt, TestNodes } from '../../../test/support/node/nodes.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import { type Member, writeMember } from './member-file.ts';
import { requireKnownLevel, requireSameEngine } from './preflight.ts';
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

async function leftAt(featureLevel?: number, role: NodeRole = 'manager'): Promise<void> {
  const directory = new SwarmDirectory(stateDirectory);
  await directory.make();
  const place = { advertiseHost: 'a', advertisePort: 1, listenHost: 'a', listenPort: 1 };
  const level = featureLevel === undefined ? {} : { featureLevel, featureVersion: '0.7.0' };
  await writeMember(directory.memberFile, { nodeId: 'n' as NodeId, role, ...place, managers: [], ...level });
}

test('a version that knows the level of its swarm may start, and so may one in no swarm', async () => {
  await requireKnownLevel(stateDirectory, '0.1.0');
  await leftAt();
  await requireKnownLevel(stateDirectory, '0.1.0');
  await leftAt(1);
  await requireKnownLevel(stateDirectory, '0.1.0');
});

test.each([
  [7, 'feature level 7, and Ruche 0.1.0 knows levels up to 1 only: install Ruche 0.7.0 or a later one'],
  [
    0,
    'feature level 0, and Ruche 0.1.0 knows levels from 1 on only: bring all nodes to a version between 0.7.0 and 0.1.0',
  ],
])('one that does not know level %i is refused with the version to install', async (level, words) => {
  await leftAt(level);
  await expect(requireKnownLevel(stateDirectory, '0.1.0')).rejects.toThrow(words);
});

test('a worker is refused for a level that is too high, and not for a low one, which may have risen while it was off', async () => {
  await leftAt(7, 'worker');
  await expect(requireKnownLevel(stateDirectory, '0.1.0')).rejects.toThrow('install Ruche 0.7.0');
  await leftAt(0, 'worker');
  await requireKnownLevel(stateDirectory, '0.1.0');
});

test('a manager writes the level of its swarm beside the log', async () => {
  const nodes = await TestNodes.make();
  try {
    const node = await nodes.open('node1');
    await node.init(initAt(ownPlace()), new AbortController().signal);
    const { memberFile } = new SwarmDirectory(join(nodes.directory, 'node1'));
    expect(JSON.parse(await readFile(memberFile, 'utf8'))).toMatchObject({ featureLevel: 1, featureVersion: '0.0.0' });
  } finally {
    await nodes.dispose();
  }
});

import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { uniqueListenAddress } from '../../../test/support/node/listen-address.ts';
import { initAt, TestNodes } from '../../../test/support/node/nodes.ts';
import { featureLevels, type NodeId, type NodeRole } from '../../model/index.ts';
import { type MemberFile, writeMember } from './member-file.ts';
import { requireSameEngine, requireSupportedLevel } from './preflight.ts';
import { SwarmDirectory } from './swarm-directory.ts';

let stateDirectory: string;
let directory: SwarmDirectory;
beforeEach(async () => {
  stateDirectory = await mkdtemp(join(tmpdir(), 'ruche-same-engine-'));
  directory = new SwarmDirectory(stateDirectory);
});
afterEach(() => rm(stateDirectory, { recursive: true }));

const member: MemberFile = {
  nodeId: 'n'.repeat(25) as NodeId,
  role: 'manager',
  advertiseHost: '10.0.0.1',
  advertisePort: 2377,
  listenHost: '0.0.0.0',
  listenPort: 2377,
  managers: [],
};

test('accepts any engine on a node that is not in a swarm', async () => {
  await requireSameEngine({ stateDirectory, engine: 'docker' });
});

test('requires the original engine on a member and on a node that is leaving', async () => {
  await directory.create();
  await writeMember(directory.memberFile, { ...member, engine: 'docker' });
  const expectedError = {
    code: 'engine-changed',
    message: expect.stringMatching(/--engine docker.*ruche leave --force/),
  };
  await requireSameEngine({ stateDirectory, engine: 'docker' });
  await expect(requireSameEngine({ stateDirectory, engine: 'embedded' })).rejects.toMatchObject(expectedError);
  await rename(directory.memberFile, directory.leavingFile);
  await requireSameEngine({ stateDirectory, engine: 'docker' });
  await expect(requireSameEngine({ stateDirectory, engine: 'embedded' })).rejects.toMatchObject(expectedError);
});

test('accepts any engine if the member file names none or is damaged', async () => {
  await mkdir(directory.path);
  await writeMember(directory.memberFile, member);
  await requireSameEngine({ stateDirectory, engine: 'docker' });
  await writeFile(directory.memberFile, '{');
  await requireSameEngine({ stateDirectory, engine: 'docker' });
});

async function writeMemberAtLevel(featureLevel?: number, role: NodeRole = 'manager'): Promise<void> {
  const directory = new SwarmDirectory(stateDirectory);
  await directory.create();
  const addresses = { advertiseHost: 'a', advertisePort: 1, listenHost: 'a', listenPort: 1 };
  const level = featureLevel === undefined ? {} : { featureLevel, featureVersion: '9.0.0' };
  await writeMember(directory.memberFile, { nodeId: 'n' as NodeId, role, ...addresses, managers: [], ...level });
}

test('accepts the feature level of version 0.5, and a node without one', async () => {
  await requireSupportedLevel(stateDirectory, '0.1.0');
  await writeMemberAtLevel();
  await requireSupportedLevel(stateDirectory, '0.1.0');
  await writeMemberAtLevel(4);
  await requireSupportedLevel(stateDirectory, '0.1.0');
});

test.each(['manager', 'worker'] as const)(
  'rejects a %s whose level is too high, and names the version to install',
  async (role) => {
    await writeMemberAtLevel(90, role);
    await expect(requireSupportedLevel(stateDirectory, '0.5.0')).rejects.toThrow(
      `feature level 90, but Ruche 0.5.0 only supports levels up to ${featureLevels.NewestLevel}: install Ruche 9.0.0 or later`,
    );
  },
);

test.each([
  ['manager', 1],
  ['manager', 2],
  ['worker', 2],
] as const)('refuses the state of a %s at level %i, which is from an unpublished version', async (role, level) => {
  await writeMemberAtLevel(level, role);
  await expect(requireSupportedLevel(stateDirectory, '0.5.0')).rejects.toThrow(
    'created by an unpublished version of Ruche, and cannot be upgraded',
  );
});

test('tells a manager of version 0.4 to upgrade through another version', async () => {
  await writeMemberAtLevel(3, 'manager');
  await expect(requireSupportedLevel(stateDirectory, '0.6.0')).rejects.toThrow(
    `only supports levels ${featureLevels.OldestLevel} and above`,
  );
});

test("a manager records the swarm's feature level in its member file", async () => {
  const nodes = await TestNodes.create();
  try {
    const node = await nodes.open('node1');
    await node.init(initAt(uniqueListenAddress()), new AbortController().signal);
    const { memberFile } = new SwarmDirectory(join(nodes.directory, 'node1'));
    expect(JSON.parse(await readFile(memberFile, 'utf8'))).toMatchObject({
      featureLevel: featureLevels.NewestLevel,
      featureVersion: '0.0.0',
    });
  } finally {
    await nodes.dispose();
  }
});

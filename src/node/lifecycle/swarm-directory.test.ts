import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { createLog } from '../../daemon/log.ts';
import { SwarmDirectory } from './swarm-directory.ts';

let state = '';
let directory: SwarmDirectory;
beforeEach(async () => {
  state = await mkdtemp(join(tmpdir(), 'ruche-swarm-directory-'));
  directory = new SwarmDirectory(state);
});
afterEach(() => rm(state, { recursive: true }));

const log = createLog('silent');

test('looking for room leaves nothing', async () => {
  await directory.make();
  await directory.checkRoom();
  expect(await readdir(directory.path)).toEqual([]);
});

test('a join that a crash ended before it had written anything leaves nothing', async () => {
  for (const left of [[], ['room'], ['.room.new'], ['room', '.room.new'], ['.member.json.new']]) {
    await mkdir(directory.path);
    for (const name of left) await writeFile(join(directory.path, name), '');
    await directory.setAside(log);
    expect(await readdir(state), left.join()).toEqual([]);
  }
});

test('what may be all that is left of a swarm is kept, the last time alone', async () => {
  for (const name of ['node.key', 'agent']) {
    await mkdir(directory.path);
    await writeFile(join(directory.path, name), '');
    await directory.setAside(log);
    expect(await readdir(state)).toEqual(['swarm.unfinished']);
    expect(await readdir(join(state, 'swarm.unfinished'))).toEqual([name]);
  }
});

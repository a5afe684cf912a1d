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

test('the disk space check leaves no file behind', async () => {
  await directory.create();
  await directory.checkDiskSpace();
  expect(await readdir(directory.path)).toEqual([]);
});

test('deletes the directory of a join that crashed before it wrote any data', async () => {
  for (const leftovers of [
    [],
    ['space-check'],
    ['.space-check.new'],
    ['space-check', '.space-check.new'],
    ['.member.json.new'],
  ]) {
    await mkdir(directory.path);
    for (const name of leftovers) await writeFile(join(directory.path, name), '');
    await directory.setAside(log);
    expect(await readdir(state), leftovers.join()).toEqual([]);
  }
});

test('moves aside state without a member file, and keeps only the latest copy', async () => {
  for (const name of ['node.key', 'agent']) {
    await mkdir(directory.path);
    await writeFile(join(directory.path, name), '');
    await directory.setAside(log);
    expect(await readdir(state)).toEqual(['swarm.unfinished']);
    expect(await readdir(join(state, 'swarm.unfinished'))).toEqual([name]);
  }
});

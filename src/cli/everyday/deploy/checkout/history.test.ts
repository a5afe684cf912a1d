import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { succeed } from '../../../../../test/support/command.ts';
import { findInclusion, identifyRepository, remoteName } from './history.ts';

test.each([
  'https://git.example.com/team/shop.git',
  'https://job:token@Git.Example.com/team/shop/',
  'git@git.example.com:team/shop.git',
  'ssh://git@git.example.com:2222/team/shop',
])('%s names its repository without credentials', (url) => {
  expect(remoteName(url)).toBe('git.example.com/team/shop');
});

test.each(['../shop', '/srv/shop.git', 'file:///srv/shop', 'C:\\shop'])(
  'the local path %s names no repository',
  (url) => {
    expect(remoteName(url)).toBeUndefined();
  },
);

test('a shallow clone is compared by its remotes, and forgets no root', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'ruche-history-'));
  const at = (name: string) => join(directory.path, name);
  const git = (name: string, ...args: string[]) =>
    succeed('git', ['-C', at(name), '-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args]);
  for (const name of ['shop', 'blog']) {
    await git('.', 'init', name);
    for (const subject of [`Start the ${name}`, 'Change it']) await git(name, 'commit', '--allow-empty', '-m', subject);
    await git(name, 'remote', 'add', 'origin', `git@git.example.com:${name}.git`);
    await git('.', 'clone', '--depth=1', `file://${at(name)}`, `shallow-${name}`);
    await git(`shallow-${name}`, 'remote', 'set-url', 'origin', `https://git.example.com/${name}`);
  }
  const deployed = await identifyRepository(at('shop'), {}, undefined);
  expect(deployed).toEqual({ Roots: [expect.any(String)], Remotes: ['git.example.com/shop'] });
  expect(await identifyRepository(at('shallow-shop'), deployed, undefined)).toEqual(deployed);
  for (const name of ['blog', 'shallow-blog']) {
    const { Roots, Remotes } = await identifyRepository(at(name), deployed, undefined);
    expect([Roots.includes(deployed.Roots[0] ?? ''), Remotes]).toEqual([false, ['git.example.com/blog']]);
  }
});

test('another commit with the same subject does not prove that a checkout has the running one', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'ruche-history-'));
  const git = (...args: string[]) =>
    succeed('git', ['-C', directory.path, '-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args]);
  const commit = async (content: string, subject: string) => {
    await writeFile(join(directory.path, 'compose.yaml'), content);
    await git('add', '.');
    await git('commit', '-m', subject);
    return (await git('rev-parse', 'HEAD')).trim();
  };
  await git('init');
  const first = await commit('first', 'Start');
  const running = await commit('a fix', 'Update compose.yaml');
  await git('checkout', '--detach', first);
  await commit('without the fix', 'Update compose.yaml');
  expect(await findInclusion(directory.path, running)).toBe('unknown');
});

test.each([false, true])(
  'a squash merge of a file that both sides have changed is recognized (more commits: %s)',
  async (goesOn) => {
    await using directory = await mkdtempDisposable(join(tmpdir(), 'ruche-history-'));
    const git = (...args: string[]) =>
      succeed('git', ['-C', directory.path, '-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args]);
    const commit = async (first: string, last: string) => {
      await writeFile(join(directory.path, 'compose.yaml'), `${first}\n1\n2\n3\n${last}\n`);
      await git('add', '.');
      await git('commit', '-m', 'Edit');
      return (await git('rev-parse', 'HEAD')).trim();
    };
    await git('init', '--initial-branch=main');
    await commit('web', 'db');
    await git('checkout', '-b', 'feature');
    const running = await commit('new web', 'db');
    if (goesOn) await commit('reviewed web', 'db');
    await git('checkout', 'main');
    await commit('web', 'new db');
    expect(await findInclusion(directory.path, running)).toBe('left-out');
    await git('merge', '--squash', 'feature');
    await git('commit', '-m', 'The title of the pull request');
    await commit('later web', 'new db');
    expect(await findInclusion(directory.path, running)).toBe('unknown');
  },
);

// @slow

import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { succeed } from '../../../../test/support/command.ts';
import { type GitCommand, gitOutput, runGit } from './git.ts';

let parent: string;
let root: string;
let marker: string;
/** A script that creates the marker. */
let program: string;

beforeEach(() => {
  parent = fs.mkdtempSync(join(tmpdir(), 'ruche-git-test-'));
  root = join(parent, 'project');
  marker = join(parent, 'marker');
  program = join(parent, 'program');
  fs.writeFileSync(program, `#!/bin/sh\ntouch ${marker}\nexit 1\n`, { mode: 0o755 });
});
afterEach(() => {
  vi.unstubAllEnvs();
  fs.rmSync(parent, { recursive: true });
});

const IDENTITY = ['-c', 'user.name=Test', '-c', 'user.email=test@example.com'];
const git = (...args: string[]) => succeed('git', ['-C', root, ...IDENTITY, ...args]);

function write(path: string, content: string): void {
  fs.mkdirSync(dirname(join(root, path)), { recursive: true });
  fs.writeFileSync(join(root, path), content);
}

async function commit(directory = '.', ...initOptions: string[]): Promise<void> {
  write(`${directory}/tracked`, 'one');
  await git('-C', directory, 'init', '--initial-branch=main', ...initOptions);
  await git('-C', directory, 'add', '.');
  await git('-C', directory, 'commit', '--message=First');
}

const READS: Record<GitCommand, string[]> = {
  'check-ignore': ['--', 'new'],
  'diff-tree': ['--root', '-r', 'HEAD'],
  log: ['-1', '--format=%s'],
  'ls-files': ['--others', '--exclude-standard'],
  'merge-base': ['--is-ancestor', 'HEAD', 'HEAD'],
  'rev-parse': ['--abbrev-ref', 'HEAD'],
  status: ['--porcelain'],
};

const attacks: Record<string, () => Promise<unknown>> = {
  'a file system monitor': () => git('config', 'core.fsmonitor', program),
  'an included file': async () => {
    write('settings', `[core]\nfsmonitor = ${program}\n`);
    await git('config', 'include.path', '../settings');
  },
  'a setting of the working tree': async () => {
    await git('config', 'extensions.worktreeConfig', 'true');
    await git('config', '--worktree', 'core.fsmonitor', program);
  },
  'the transport that fetches a missing file': async () => {
    await git('update-index', '--add', '--cacheinfo', `100644,${'1'.repeat(40)},.gitignore`);
    await git('update-index', '--skip-worktree', '.gitignore');
    for (const [name, value] of Object.entries({ url: '.', promisor: 'true', uploadpack: program }))
      await git('config', `remote.origin.${name}`, value);
  },
  'a filter': async () => {
    write('.gitattributes', '* filter=planted');
    await git('config', 'filter.planted.clean', program);
  },
  "a filter of the user's": async () => {
    write('.gitattributes', '* filter=own');
    fs.writeFileSync(join(parent, '.gitconfig'), `[filter "own"]\nclean = ${program}\n`);
    vi.stubEnv('HOME', parent);
  },
  'a hook': async () => fs.cpSync(program, join(root, '.git/hooks/post-index-change')),
  'a submodule': async () => {
    await commit('module');
    await git('add', 'module');
    write('.gitmodules', '[submodule "module"]\npath = module\nurl = .\nignore = none\n');
    await git('-C', 'module', 'config', 'core.fsmonitor', program);
  },
};

test.each(Object.entries(attacks))(
  'no command runs a program through %s, which Git alone would run',
  async (_, plant) => {
    await commit();
    await plant();
    write('new', 'new');
    // Git must read the file to learn that it is unchanged.
    fs.utimesSync(join(root, 'tracked'), 1, 1);
    for (const [command, args] of Object.entries(READS)) await runGit(root, command as GitCommand, args);
    expect(fs.existsSync(marker)).toBe(false);
    await Promise.allSettled([git('status')]);
    expect(fs.existsSync(marker)).toBe(true);
  },
);

test('the value of a copied setting cannot add another setting', async () => {
  await commit();
  await git('config', 'core.excludesFile', `x\\"\nfsmonitor = ${program}\n#`);
  expect(await gitOutput(root, 'status', ['--porcelain'])).toBe('');
  expect(fs.existsSync(marker)).toBe(false);
});

test.each<[string, () => Promise<unknown>]>([
  ['an ordinary repository', () => commit()],
  ['a repository with SHA-256', () => commit('.', '--object-format=sha256')],
  ['a separate Git directory', () => commit('.', `--separate-git-dir=${join(parent, 'separate')}`)],
  [
    'packed references and a split index',
    async () => {
      await commit();
      await git('pack-refs', '--all');
      await git('update-index', '--split-index');
    },
  ],
  [
    'a repository whose HEAD is a link to a packed reference',
    async () => {
      await commit();
      await git('-c', 'core.preferSymlinkRefs=true', 'checkout', '-b', 'other');
      await git('pack-refs', '--all');
    },
  ],
  [
    'a linked working tree',
    async () => {
      await commit();
      await git('worktree', 'add', '-b', 'linked', '../linked');
      root = join(parent, 'linked');
    },
  ],
])('every command answers as Git does in %s', async (_, create) => {
  await create();
  for (const path of ['new', 'tracked', 'ignored', 'excluded', 'personal']) write(path, 'changed');
  write('.gitignore', 'ignored\n');
  const excludeFile = (await git('rev-parse', '--path-format=absolute', '--git-path', 'info/exclude')).trim();
  fs.writeFileSync(excludeFile, 'excluded\n');
  fs.writeFileSync(join(parent, 'ignore'), 'personal\n');
  fs.writeFileSync(join(parent, '.gitconfig'), '[core]\nexcludesFile = ~/ignore\n');
  vi.stubEnv('HOME', parent);
  for (const [command, args] of Object.entries({ ...READS, 'check-ignore': ['ignored', 'excluded', 'personal'] }))
    expect((await gitOutput(root, command as GitCommand, args)).trim()).toBe((await git(command, ...args)).trim());
});

test('a HEAD that leads to a named pipe does not block the client', async () => {
  await commit();
  await succeed('mkfifo', [join(root, '.git/refs/pipe')]);
  fs.rmSync(join(root, '.git/HEAD'));
  fs.symlinkSync('refs/pipe', join(root, '.git/HEAD'));
  expect(await gitOutput(root, 'ls-files', [])).toBe('tracked\n');
});

test('a directory is never read as a bare repository, or as a part of the one above it', async () => {
  await commit();
  await git('init', '--bare', 'data');
  await expect(runGit(join(root, 'data'), 'status', [])).rejects.toThrow('git rev-parse failed');
});

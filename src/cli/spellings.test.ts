import { Command } from 'commander';
import { expect, test } from 'vitest';
import { createProgram } from './program.ts';
import { checkFileOptions, currentSpelling } from './spellings.ts';

const respell = (line: string) => currentSpelling(createProgram(), line.split(' ')).join(' ');

test.each([
  ['node remove remove', 'node rm remove'],
  ['stack list --json', 'stack ls --json'],
  ['notify add ops', 'notify create ops'],
  ['rollout abort web', 'rollout cancel web'],
  ['cron stop report', 'cron cancel report'],
  ['endpoint show', 'endpoint status'],
  ['backup swarm.backup', 'backup create swarm.backup'],
  ['backup --context prod --passphrase-file=key /a/b', 'backup create --context prod --passphrase-file=key /a/b'],
])('"ruche %s" still works', (typed, current) => {
  expect(respell(typed)).toBe(current);
});

test.each([
  'backup',
  'backup lss',
  'backup verfy swarm.backup',
  'backup --socket /run/ruche.sock status',
  'backup --passphrase-file ./key status',
  'exec web list',
  'restore shop',
  'restore shop --from-trash',
  'stack abort shop',
])('"ruche %s" does not become another command', (line) => {
  expect(respell(line)).toBe(line);
});

test.each([
  ['backup now --files', 'need the name of a service'],
  ['backup now db --output file', 'only the cluster state'],
  ['backup now --passphrase-file key', 'needs --output'],
  ['cluster restore /backups root@new --state /tmp', '--state needs --offline'],
  ['cluster restore --offline file --dry-run', '--dry-run does not work with --offline'],
  ['cluster restore --offline file root@new', 'on this machine'],
])('"ruche %s" is refused, because a part of it would have no effect', async (line, message) => {
  await expect(createProgram().parseAsync(line.split(' '), { from: 'user' })).rejects.toThrow(message);
});

test('an option does not become a file name', () => {
  const check = (value: string) => () =>
    checkFileOptions(new Command().option('-o, --output <file>').parse(['-o', value], { from: 'user' }));
  expect(check('--yes')).toThrow('--output needs a path');
  expect(check('-')).not.toThrow();
  expect(check('./--yes')).not.toThrow();
});

test.each([
  ['deploy --build', { build: true }],
  ['deploy --no-build', { build: false }],
  ['run --rm --no-deps --node node1', { node: 'node1' }],
  ['logs -tf', { follow: true }],
])('accepts "%s" as Compose does', (line, expected) => {
  const [name, ...words] = line.split(' ');
  const command = createProgram().commands.find((candidate) => candidate.name() === name);
  expect(command?.parseOptions(words).unknown).toEqual([]);
  expect(command?.opts()).toMatchObject(expected);
});

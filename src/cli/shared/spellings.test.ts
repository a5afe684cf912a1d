import { Command } from 'commander';
import { expect, test } from 'vitest';
import { createProgram } from '../program.ts';
import { checkFileOptions, withoutSynonyms } from './spellings.ts';

const respell = (line: string) => withoutSynonyms(createProgram(), line.split(' ')).join(' ');

test.each([
  ['node remove remove', 'node rm remove'],
  ['stack list --json', 'stack ls --json'],
])('"ruche %s" is a synonym', (typed, current) => {
  expect(respell(typed)).toBe(current);
});

test.each(['exec web list', 'backup lss'])('"ruche %s" does not become another command', (line) => {
  expect(respell(line)).toBe(line);
});

test.each([
  ['backup create file', 'unknown command'],
  ['backup swarm.backup', 'unknown command'],
  ['backup repository show', 'unknown command'],
  ['cron stop report', 'unknown command'],
  ['endpoint show', 'unknown command'],
  ['notify add ops', 'unknown command'],
  ['rollout abort web', 'unknown command'],
  ['volume backup db', 'unknown command'],
  ['node rm --restore node1', 'unknown option'],
  ['cluster upgrade --yes', 'unknown option'],
  ['volume move', 'ruche volume history'],
  ['volume restore db', 'ruche volume snapshot ls'],
])('"ruche %s" of version 0.5 is an error', async (line, message) => {
  const program = createProgram();
  const throwErrors = (command: Command) => {
    command.exitOverride().configureOutput({ writeErr: () => undefined });
    command.commands.forEach(throwErrors);
  };
  throwErrors(program);
  await expect(program.parseAsync(line.split(' '), { from: 'user' })).rejects.toThrow(message);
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

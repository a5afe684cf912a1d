import type { Command } from 'commander';
import { expect, test } from 'vitest';
import { type Service, STACK_LABEL } from '../../../model/index.ts';
import { createProgram } from '../../program.ts';
import { hintForClone } from './name-hint.ts';

const servicesOf = (stack: string, keys: readonly string[]) =>
  keys.map((key) => ({ Spec: { Name: `${stack}_${key}`, Labels: { [STACK_LABEL]: stack } } }) as unknown as Service);

function hint(command: Command, { stacks = ['wiki'], isNamedByDirectory = true, keys = ['web', 'db'] } = {}) {
  const services = new Map(keys.map((key) => [key, `copy_${key}`]));
  return hintForClone(command, {
    localProject: async () => ({
      stack: 'copy',
      isNamedByDirectory,
      services,
      profileOf: () => undefined,
      volumeName: () => undefined,
      ownsVolume: () => false,
    }),
    listServices: async () => stacks.flatMap((stack) => servicesOf(stack, keys)),
  });
}

function commandOf(line: string): Command {
  const child = (parent: Command, word: string) =>
    parent.commands.find((each) => each.name() === word) ?? expect.unreachable(word);
  return line.split(' ').reduce(child, createProgram());
}

test.each(['deploy', 'restore', 'rollback', 'ps', 'logs', 'exec', 'stack rm'])(
  'a failed "%s" in a clone names the stack with the same services',
  async (line) => {
    expect(await hint(commandOf(line))).toContain('add "name: wiki"');
  },
);

test('there is no hint if the name of the directory cannot be the cause', async () => {
  expect(await hint(commandOf('node rm'))).toBeUndefined();
  expect(await hint(commandOf('deploy'), { stacks: ['wiki', 'copy'] })).toBeUndefined();
  expect(await hint(commandOf('deploy'), { isNamedByDirectory: false })).toBeUndefined();
  expect(await hint(commandOf('deploy').setOptionValue('projectName', 'staging'))).toBeUndefined();
});

test('one service without data does not identify an application', async () => {
  expect(await hint(commandOf('deploy'), { keys: ['web'] })).toBeUndefined();
});

import type { Command } from 'commander';
import { expect, test } from 'vitest';
import { dockerAddress, formatAddress } from '../client/index.ts';
import { createClientProgram, createProgram } from './program.ts';
import { windowsProjectPath } from './shared/project/files.ts';

test('the client package has every command, or says where to run it', async () => {
  const namesOf = ({ commands }: Command) => commands.map((command) => command.name());
  expect(namesOf(createClientProgram())).toEqual(namesOf(createProgram()));
  const client = createClientProgram();
  const visible = client.createHelp().visibleCommands(client);
  expect(visible.filter((command) => /^(daemon|lab)$/.test(command.name()))).toEqual([]);
  const result = createClientProgram().parseAsync(['lab', 'up', '--managers', '1'], { from: 'user' });
  await expect(result).rejects.toThrow('"ruche lab" is not part of the client package');
});

test.each([
  ['.', '/Users/alice/shop'],
  ['deploy\\compose.yaml', '/Users/alice/shop/deploy/compose.yaml'],
  ['c:\\other\\.env', '/other/.env'],
  ['D:\\compose.yaml', undefined],
])('on Windows, the project path of %s is %s', (path, expected) => {
  expect(windowsProjectPath('C:\\Users\\alice\\shop', path)).toBe(expected);
});

test("reaches Docker Desktop's named pipe", () => {
  const host = 'npipe:////./pipe/docker_engine';
  const address = dockerAddress({ host }, {}) ?? '';
  expect([address, formatAddress(address)]).toEqual(['\\\\.\\pipe\\docker_engine', host]);
});

import { expect, test } from 'vitest';
import { complete } from './completion.ts';
import { createProgram } from './program.ts';

test.each([
  ['jo', ['join', 'join-token']],
  ['dial', []],
  ['lab he', ['heal', 'help']],
  ['leave --f', ['--force']],
  ['init --availability ', ['active', 'drain', 'pause']],
  ['completion z', ['zsh']],
  ['exec -t -u root w', ['web']],
  ['port-forward --context=prod ', ['prod', 'web']],
  ['exec web ', []],
])('completes "ruche %s"', async (line, expected) => {
  const found = await complete(createProgram(), line.split(' '), async ({ context = 'db' }) => ['web', context]);
  expect(found).toEqual(expected);
});

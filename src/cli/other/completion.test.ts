import { expect, test } from 'vitest';
import { createProgram } from '../program.ts';
import { complete } from './completion.ts';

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
  ['logs web d', ['db']],
  ['deploy ', []],
  ['stack rollback ', ['stack1']],
  ['ps --stack ', ['stack1']],
  ['ps --stack=s', ['--stack=stack1']],
  ['node rm a --move-to ', ['node1']],
  ['volume move web ', ['node1']],
  ['volume rm a ', ['volume1']],
  ['volume restore ', ['db', 'volume1', 'web']],
  ['ingress enable --node-label ', []],
])('completes "ruche %s"', async (line, expected) => {
  const found = await complete(createProgram(), line.split(' '), async (kind, { context = 'db' }) =>
    kind === 'service' ? ['web', context] : [`${kind}1`, `${kind}1`, 'a;reboot', '--force'],
  );
  expect(found).toEqual(expected);
});

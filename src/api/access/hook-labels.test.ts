import { expect, test } from 'vitest';
import { redact } from './filters.ts';

test('a viewer sees neither the commands nor the variables of hooks', () => {
  const Labels = { team: 'data', 'ruche.hook.pre-stop': '[{"Cmd":["psql"],"Env":["PGPASSWORD=marker"]}]' };
  const visible = JSON.stringify(redact({ ContainerSpec: { Labels } }));
  expect(visible).toContain('"team":"data"');
  expect(visible).not.toMatch(/marker|psql/);
});

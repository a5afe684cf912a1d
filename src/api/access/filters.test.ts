import { expect, test } from 'vitest';
import { redact } from './filters.ts';

test('a viewer does not get the password of a mount from the error of a container or a task', () => {
  const errorWith = (password: string) => `data: username=u,password=${password}: no such device`;
  const documentWith = (password: string) => ({
    State: { Error: errorWith(password) },
    Status: { Err: errorWith(password) },
  });
  expect(redact(documentWith('confidential'))).toEqual(documentWith('***'));
});

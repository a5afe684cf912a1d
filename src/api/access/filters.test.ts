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

test('hides the digests of layers', () => {
  const digest = 'a'.repeat(64);
  const GraphDriver = { Name: 'overlay2', Data: { LowerDir: `/layers/${digest}` } };
  const visible = JSON.stringify(redact({ RootFS: { Layers: [`sha256:${digest}`] }, GraphDriver }));
  expect(visible).toContain('overlay2');
  expect(visible).not.toContain(digest);
});

import { expect, test } from 'vitest';
import { isRetryable } from '../../../base/index.ts';
import { copyFailure } from './volume-store.ts';

const target = { name: 'data', directory: '/var/lib/ruche/volumes', isDevice: false };

test.each([
  "cp: error writing '/v/f': No space left on device",
  "cp: cannot create directory '/v/d': Disk quota exceeded",
])('treats a full daemon disk as retryable: %s', (stderr) => {
  const failure = copyFailure(stderr, target);
  expect(failure).toSatisfy(isRetryable);
  expect(failure).toMatchObject({ code: 'volume-disk-full', kind: 'unavailable' });
  expect(failure.message).toContain('/var/lib/ruche/volumes');
});

test.each([
  ["cp: error writing '/v/f': No space left on device", true],
  ["cp: cannot create regular file '/v/f': Read-only file system", true],
  ["cp: cannot stat 'merged/data/.': Not a directory", false],
])('treats all other copy errors as permanent: %s', (stderr, isDevice) => {
  const failure = copyFailure(stderr, { ...target, isDevice });
  expect(failure).not.toSatisfy(isRetryable);
  expect(failure).toMatchObject({ code: 'volume-copy-failed', kind: 'internal' });
  expect(failure.message).toContain(stderr);
});

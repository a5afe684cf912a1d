import { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { expect, test } from 'vitest';
import { forwardWithoutNotice } from './notice.ts';

const NOTICE = `DEPRECATED: The legacy builder is deprecated and will be removed in a future release.
            BuildKit is currently disabled; enable it by removing the DOCKER_BUILDKIT=0
            environment-variable.

`;
const FAILURE = '  an indented line\n\nThe command returned a non-zero code: 1\n';

test.each([
  ['the notice alone', NOTICE, ''],
  ['the notice and a failure', NOTICE + FAILURE, FAILURE],
  ['a failure alone', FAILURE, FAILURE],
  ['a last line without a line break', `${NOTICE}failed`, 'failed\n'],
])('forwards everything but the notice of %s', async (_name, output, expected) => {
  // Each character is a chunk of its own.
  const stderr = Readable.from([...output]);
  let forwarded = '';
  forwardWithoutNotice(stderr, (text) => {
    forwarded += text;
  });
  await finished(stderr);
  expect(forwarded).toBe(expected);
});

// @slow

import { expect, test } from 'vitest';
import { checkResponses, cleanVerdict, fastGroups } from './check.ts';
import { startApi } from './harness/start-api.ts';

test('responses in the fast groups match the recording', async () => {
  const { socket, faults, stop } = await startApi();
  try {
    expect(await checkResponses(socket, fastGroups)).toEqual(cleanVerdict);
    expect(faults).toEqual([]);
  } finally {
    await stop();
  }
});

import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import type { NodeId } from '../model/index.ts';
import { Store } from '../store/index.ts';
import { EXPORT_STALL_MS, exportVolume } from './export.ts';

test('ends the pause when the client stops reading', async () => {
  const clock = new ManualClock();
  let pause: AbortSignal | undefined;
  const transport: Parameters<typeof exportVolume>[0]['transport'] = {
    check: async () => [],
    takeSnapshots: () => expect.unreachable(),
    readSnapshot: () => expect.unreachable(),
    async pause(_node, _volumes, signal) {
      pause = signal;
      return async () => undefined;
    },
    async *read() {
      for (;;) yield new Uint8Array(1);
    },
  };
  const volume = { Name: 'data', Labels: {} };
  const chunks = exportVolume(
    { clock, transport },
    new Store(),
    'node' as NodeId,
    volume,
    new AbortController().signal,
  );
  for (let count = 0; count < 3; count++) {
    await chunks.next();
    clock.advance(EXPORT_STALL_MS - 1);
  }
  expect(pause?.aborted).toBe(false);
  clock.advance(1);
  expect(pause?.aborted).toBe(true);
});

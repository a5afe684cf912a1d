import { expect, test, vi } from 'vitest';
import { DefaultBridgeFilter } from './default-bridge.ts';

test('remembers a failure until the rules are installed', async () => {
  const filter = new DefaultBridgeFilter(
    vi.fn().mockRejectedValueOnce(new Error('not supported')).mockResolvedValue(''),
  );
  await expect(filter.apply()).rejects.toThrow('not supported');
  expect(filter.hasFailed).toBe(true);
  await filter.apply();
  expect(filter.hasFailed).toBe(false);
});

import { expect, test } from 'vitest';
import { warnOnLowPathMtu } from './path-mtu.ts';

/**
 * Returns the packet sizes that are logged when a node with the interface MTU `mtu` joins over a path with the MTU
 * `pathMtu`.
 */
async function warnings(mtu: number | undefined, pathMtu: number): Promise<readonly unknown[]> {
  const events: unknown[] = [];
  const log = { warn: ({ bytes }: { readonly bytes?: unknown }) => void events.push(bytes) };
  const respondsToPing = async (_target: unknown, bytes = 64) => bytes <= pathMtu;
  await warnOnLowPathMtu({ manager: '192.0.2.1', localAddress: '192.0.2.2' }, log, {
    mtuAt: () => mtu,
    respondsToPing,
  });
  return events;
}

test('warns only if the path MTU is known to be below the interface MTU', async () => {
  expect(await warnings(1500, 1400)).toEqual([1500]);
  expect(await warnings(1500, 1500)).toEqual([]);
  expect(await warnings(1500, 0)).toEqual([]);
  expect(await warnings(undefined, 1400)).toEqual([]);
  // This is the MTU of the loopback interface.
  expect(await warnings(65_536, 65_535)).toEqual([]);
});

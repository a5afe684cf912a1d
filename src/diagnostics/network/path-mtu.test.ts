import { expect, test } from 'vitest';
import { warnOfNarrowWay } from './path-mtu.ts';

/** What is said at a join from a device that takes packets of `mtu` bytes, over a way that carries `carried`. */
async function said(mtu: number | undefined, carried: number): Promise<readonly unknown[]> {
  const events: unknown[] = [];
  const log = { warn: ({ bytes }: { readonly bytes?: unknown }) => void events.push(bytes) };
  const answersEcho = async (_asked: unknown, bytes = 64) => bytes <= carried;
  await warnOfNarrowWay({ manager: '192.0.2.1', own: '192.0.2.2' }, log, { mtuAt: () => mtu, answersEcho });
  return events;
}

test('a way that loses packets which the machine sends is told of; one of which nothing is known is not', async () => {
  expect(await said(1500, 1400)).toEqual([1500]);
  expect(await said(1500, 1500)).toEqual([]);
  expect(await said(1500, 0)).toEqual([]);
  expect(await said(undefined, 1400)).toEqual([]);
  // Loopback.
  expect(await said(65_536, 65_535)).toEqual([]);
});

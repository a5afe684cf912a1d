import { expect, test } from 'vitest';
import { node, setUp } from '../../test/support/manager/dispatcher.ts';
import { settle } from '../../test/support/replication/fixtures.ts';

const KEY = `${'a'.repeat(42)}A=`;

test.each([
  ['drops a key that only starts like the key of another node', `${'a'.repeat(20)}${'b'.repeat(22)}A=`, false],
  ['keeps an unrelated key', `${'b'.repeat(42)}A=`, true],
  ['keeps the same key, which a host has after it joins again', KEY, true],
])('%s', async (_, key, isKept) => {
  const { connect, store } = setUp();
  const keysOf = (id: string) => node(store, id).Description?.Internal?.TunnelKeys;
  for (const [id, PublicKey] of Object.entries({ node1: KEY, node2: key })) {
    connect().open(id, { Hostname: id, Internal: { TunnelKeys: [{ Slot: 0, PublicKey }] } });
    await settle();
  }
  expect(keysOf('node1')).toEqual([{ Slot: 0, PublicKey: KEY }]);
  expect(keysOf('node2')).toEqual(isKept ? [{ Slot: 0, PublicKey: key }] : undefined);
});

import { expect, test } from 'vitest';
import { cluster, nodeObject, put, write } from '../../test/support/store/fixtures.ts';
import { dataPathWarnings } from './data-path-warnings.ts';

function warningsFor(...addresses: readonly string[]): readonly string[] {
  const store = cluster({ nodes: addresses.length });
  const nodes = addresses.map((Addr, index) => ({
    ...nodeObject({ hostname: `host${index + 1}` }, index + 1),
    Status: { State: 'ready', Addr } as const,
  }));
  write(
    store,
    nodes.map((node) => put('node', node)),
  );
  return dataPathWarnings(store);
}

test('reports nothing if all nodes have addresses of one family', () => {
  expect(warningsFor('192.0.2.1', '192.0.2.2')).toEqual([]);
  expect(warningsFor('2001:db8::1', '2001:DB8::2')).toEqual([]);
});

test.each(['$(reboot)', '224.0.0.1', '0.0.0.0'])('names a node with the address %s', (address) => {
  expect(warningsFor('192.0.2.1', address)).toEqual([expect.stringContaining('without a usable address (host2)')]);
});

test('names the nodes of the smaller address family', () => {
  expect(warningsFor('192.0.2.1', '2001:db8::1', '192.0.2.3')).toEqual([
    expect.stringContaining('an IPv6 address (host2)'),
  ]);
});

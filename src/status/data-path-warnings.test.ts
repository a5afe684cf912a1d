import { expect, test } from 'vitest';
import { cluster, nodeObject, put, write } from '../../test/support/store/fixtures.ts';
import type { NetworkId } from '../model/index.ts';
import { dataPathWarnings } from './data-path-warnings.ts';

const warningsFor = (...addresses: readonly string[]) => dataPathWarnings(clusterAt(addresses)).map(String);

function clusterAt(addresses: readonly string[]) {
  const store = cluster({ nodes: addresses.length });
  const nodes = addresses.map((Addr, index) => ({
    ...nodeObject({ hostname: `host${index + 1}` }, index + 1),
    Status: { State: 'ready', Addr } as const,
  }));
  write(
    store,
    nodes.map((node) => put('node', node)),
  );
  return store;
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

test.each([
  [['203.0.113.1', '10.0.0.2'], {}, 1],
  [['2001:db8::1', '2001:db8::2'], {}, 1],
  [['203.0.113.1', '203.0.113.2'], { encrypted: '' }, 0],
  [['203.0.113.1'], {}, 0],
  [['192.168.0.1', '100.64.0.2', '172.31.0.3'], {}, 0],
  [['fd00::1', 'fd00::2'], {}, 0],
])('warns about plain traffic only between nodes with a public address: %j, %j', (addresses, Options, count) => {
  expect(plainTrafficWarnings(addresses, Options)).toHaveLength(count);
});

test('reports plain traffic in a private network until someone has chosen it, if WireGuard was missing', () => {
  const addresses = ['10.0.0.1', '10.0.0.2'];
  const unavailable = { 'ruche.network.encryption-unavailable': 'true' };
  expect(plainTrafficWarnings(addresses, {}, unavailable)).toHaveLength(1);
  expect(plainTrafficWarnings(addresses, {}, { ...unavailable, 'ruche.network.encryption': 'false' })).toEqual([]);
});

function plainTrafficWarnings(addresses: readonly string[], Options: Record<string, string>, Labels = {}) {
  const store = clusterAt(addresses);
  const before = store.cluster() ?? expect.unreachable();
  write(store, [{ kind: 'put', table: 'cluster', object: { ...before, Spec: { ...before.Spec, Labels } } }]);
  const meta = {
    ID: 'app' as NetworkId,
    Version: { Index: 0 },
    CreatedAt: '',
    UpdatedAt: '',
    Internal: { Revision: 0 },
  };
  write(store, [{ kind: 'put', table: 'network', object: { ...meta, Spec: { Name: 'app', Options } } }]);
  return dataPathWarnings(store)
    .map(String)
    .filter((text) => text.includes('exchange unencrypted'));
}

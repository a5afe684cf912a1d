import { expect, test } from 'vitest';
import { cluster, put, write } from '../../../../test/support/store/fixtures.ts';
import { networkWarnings } from './network.ts';

test('warns when no node supports the new network', () => {
  const view = cluster({ nodes: 1 });
  expect(networkWarnings(view, { Name: 'a', Driver: 'overlay' })).toEqual([]);
  const encrypted = { Name: 'a', Driver: 'overlay', Options: { encrypted: '' } };
  expect(networkWarnings(view, encrypted).map(String)).toEqual([expect.stringContaining('until a node has WireGuard')]);
  for (const node of view.list('node'))
    write(view, [put('node', { ...node, Description: { Internal: { TunnelKeys: [] } } })]);
  expect(networkWarnings(view, encrypted)).toEqual([]);
  const mac = { Name: 'a', Driver: 'macvlan' };
  expect(networkWarnings(view, mac)).toEqual([expect.stringContaining('until a node has the driver macvlan')]);
  for (const node of view.list('node'))
    write(view, [
      put('node', { ...node, Description: { Engine: { Plugins: [{ Type: 'Network', Name: 'macvlan' }] } } }),
    ]);
  expect(networkWarnings(view, mac)).toEqual([]);
});

test('warns about overlay options that have no effect', () => {
  const Options = { foo: 'bar', 'com.docker.network.driver.mtu': '1400', baz: '1' };
  expect(networkWarnings(cluster({ nodes: 1 }), { Name: 'a', Driver: 'overlay', Options })).toEqual([
    'these options have no effect on an overlay network: foo, baz',
  ]);
});

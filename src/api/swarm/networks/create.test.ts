import { expect, test } from 'vitest';
import { cluster, put, write } from '../../../../test/support/store/fixtures.ts';
import { creationWarning } from './create.ts';

test('warns when no node supports the new network', () => {
  const view = cluster({ nodes: 1 });
  expect(creationWarning(view, { Name: 'a', Driver: 'overlay' })).toBe('');
  const encrypted = { Name: 'a', Driver: 'overlay', Options: { encrypted: '' } };
  expect(creationWarning(view, encrypted)).toContain('until a node has WireGuard');
  for (const node of view.list('node'))
    write(view, [put('node', { ...node, Description: { Internal: { TunnelKeys: [] } } })]);
  expect(creationWarning(view, encrypted)).toBe('');
  const mac = { Name: 'a', Driver: 'macvlan' };
  expect(creationWarning(view, mac)).toContain('until a node has the driver macvlan');
  for (const node of view.list('node'))
    write(view, [
      put('node', { ...node, Description: { Engine: { Plugins: [{ Type: 'Network', Name: 'macvlan' }] } } }),
    ]);
  expect(creationWarning(view, mac)).toBe('');
});

test('warns about overlay options that have no effect', () => {
  const Options = { foo: 'bar', 'com.docker.network.driver.mtu': '1400', baz: '1' };
  expect(creationWarning(cluster({ nodes: 1 }), { Name: 'a', Driver: 'overlay', Options })).toBe(
    'these options have no effect on an overlay network: foo, baz',
  );
});

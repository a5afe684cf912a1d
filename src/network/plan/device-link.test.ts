import { expect, test } from 'vitest';
import { batchLines } from '../../../test/support/network/batches.ts';
import { deviceLinkStages, deviceOptions, freeAddress } from './device-link.ts';

const link = { namespace: 'r-web1', name: 'eth0', parent: 'enp1s0' };

test("creates a link on the parent device with default routes through the network's gateways", () => {
  const addresses = ['192.0.2.64/24', 'fd00::64/64'];
  const gateways = ['192.0.2.1', 'fd00::1'];
  const stages = deviceLinkStages({ ...link, driver: 'macvlan', mode: 'bridge', addresses, gateways });
  expect(stages.flat().map((batch) => [batch.namespace, ...batchLines(batch)])).toEqual([
    ['r-web1', 'link delete eth0'],
    [undefined, 'link add eth0 netns r-web1 address 02:42:c0:00:02:40 link enp1s0 type macvlan mode bridge'],
    [
      'r-web1',
      'address add 192.0.2.64/24 dev eth0',
      'address add fd00::64/64 dev eth0',
      'link set dev eth0 up',
      'route add default via 192.0.2.1 dev eth0',
      'route add ::/0 via fd00::1 dev eth0',
    ],
  ]);
  const [, creation = []] = deviceLinkStages({ ...link, driver: 'ipvlan', mode: 'l2', addresses, gateways: [] });
  expect(creation.flatMap(batchLines)).toEqual(['link add eth0 netns r-web1 link enp1s0 type ipvlan mode l2']);
});

test('reads the parent and mode from the options and rejects other options', () => {
  expect(deviceOptions('macvlan', { Options: { parent: 'eth0' } })).toEqual({
    driver: 'macvlan',
    parent: 'eth0',
    mode: 'bridge',
  });
  const Options = { parent: 'eth0.5', ipvlan_mode: 'l3' };
  expect(deviceOptions('ipvlan', { Options })).toEqual({ driver: 'ipvlan', parent: 'eth0.5', mode: 'l3' });
  expect(() => deviceOptions('macvlan', {})).toThrow('-o parent=eth0');
  expect(() => deviceOptions('macvlan', { Options: { parent: 'eth0 type veth' } })).toThrow('-o parent=eth0');
  expect(() => deviceOptions('macvlan', { Options })).toThrow('ipvlan_mode');
});

test("allocates from the node's IP range and reuses a released address last", () => {
  const pool = { Subnet: '192.0.2.0/24', IPRange: '192.0.2.0/30', AuxiliaryAddresses: { router: '192.0.2.2' } };
  expect(freeAddress(pool, new Set())).toBe('192.0.2.3/24');
  expect(() => freeAddress(pool, new Set(['192.0.2.3']))).toThrow('no free address in 192.0.2.0/30');
  const wide = { ...pool, IPRange: '192.0.2.64/30' };
  expect(freeAddress(wide, new Set())).toBe('192.0.2.64/24');
  expect(freeAddress(wide, new Set(), '192.0.2.66')).toBe('192.0.2.67/24');
  expect(freeAddress(wide, new Set(), '192.0.2.67')).toBe('192.0.2.64/24');
  expect(freeAddress({ Subnet: 'fd00::/64' }, new Set())).toBe('fd00::2/64');
  expect(() => freeAddress({}, new Set())).toThrow('--subnet');
});

test.each(['macvlan', 'ipvlan'] as const)(
  'routes the replies of a second %s link through its own routers',
  (driver) => {
    const addresses = ['192.0.2.64/24', '198.51.100.64/24', 'fd00::64/64'];
    const gateways = ['192.0.2.1', '198.51.100.1', 'fd00::1'];
    const stages = deviceLinkStages({ ...link, driver, mode: 'any', addresses, gateways, table: 7 });
    const lines = stages.flat().flatMap(batchLines);
    expect(lines.filter((line) => line.includes('table'))).toEqual([
      'route add 192.0.2.0/24 table 7 dev eth0',
      'route add 198.51.100.0/24 table 7 dev eth0',
      'route add fd00::/64 table 7 dev eth0',
      'route add default table 7 via 192.0.2.1 dev eth0',
      'route add ::/0 table 7 via fd00::1 dev eth0',
      'rule add from 192.0.2.64 table 7',
      'rule add from 198.51.100.64 table 7',
      'rule add from fd00::64 table 7',
    ]);
  },
);

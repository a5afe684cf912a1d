import { expect, test } from 'vitest';
import { withServiceDiscovery } from './dns-config.ts';

const embeddedDns = '169.254.255.53';
const addresses = ['10.0.1.3/24', 'fd00::3/64'];

test('puts the embedded DNS server first and keeps the DNS options of the service', () => {
  expect(withServiceDiscovery({}, addresses, embeddedDns, 'direct')).toEqual({
    Dns: [embeddedDns],
    DnsOptions: ['ndots:0'],
  });
  const config = { Dns: ['192.0.2.1', '127.0.0.1'], DnsSearch: ['example.org'], DnsOptions: ['timeout:1'] };
  expect(withServiceDiscovery(config, addresses, embeddedDns, 'direct')).toEqual({
    Dns: [embeddedDns, '127.0.0.1'],
    DnsSearch: ['example.org'],
    DnsOptions: ['timeout:1', 'ndots:0'],
  });
  expect(withServiceDiscovery({ DnsOptions: ['ndots:2'] }, addresses, embeddedDns, 'direct').DnsOptions).toEqual([
    'ndots:2',
  ]);
});

test('drops ndots in forwarded mode so that the engine forwards service names', () => {
  const config = { DnsOptions: ['ndots:2', 'timeout:1'] };
  expect(withServiceDiscovery(config, addresses, embeddedDns, 'forwarded')).toEqual({
    Dns: [embeddedDns],
    DnsOptions: ['timeout:1'],
  });
});

test("keeps all name servers after the embedded one if one of them is on the task's networks", () => {
  for (const server of ['10.0.1.53', 'fd00::53'])
    for (const mode of ['direct', 'forwarded'] as const) {
      const { Dns } = withServiceDiscovery({ Dns: ['192.0.2.1', server] }, addresses, embeddedDns, mode);
      expect(Dns).toEqual([embeddedDns, '192.0.2.1', server]);
    }
  expect(withServiceDiscovery({ Dns: ['10.0.2.53'] }, addresses, embeddedDns, 'direct').Dns).toEqual([embeddedDns]);
});

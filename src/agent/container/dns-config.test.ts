import { expect, test } from 'vitest';
import { askingForServices } from './dns-config.ts';

const ours = '169.254.255.53';
const addresses = ['10.0.1.3/24', 'fd00::3/64'];

test('a task asks for services first, whichever name servers it was given; its own options stay', () => {
  expect(askingForServices({}, addresses, ours, 'directly')).toEqual({ Dns: [ours], DnsOptions: ['ndots:0'] });
  const given = { Dns: ['192.0.2.1', '127.0.0.1'], DnsSearch: ['example.org'], DnsOptions: ['timeout:1'] };
  expect(askingForServices(given, addresses, ours, 'directly')).toEqual({
    Dns: [ours, '127.0.0.1'],
    DnsSearch: ['example.org'],
    DnsOptions: ['timeout:1', 'ndots:0'],
  });
  expect(askingForServices({ DnsOptions: ['ndots:2'] }, addresses, ours, 'directly').DnsOptions).toEqual(['ndots:2']);
});

test('an engine that passes questions on is to pass on those for services, which have no dot', () => {
  const given = { DnsOptions: ['ndots:2', 'timeout:1'] };
  expect(askingForServices(given, addresses, ours, 'through the engine')).toEqual({
    Dns: [ours],
    DnsOptions: ['timeout:1'],
  });
});

test('a task asks by itself where one of its name servers is in its own networks, for nobody else reaches that', () => {
  for (const server of ['10.0.1.53', 'fd00::53']) {
    const given = { Dns: ['192.0.2.1', server], DnsOptions: ['ndots:2'] };
    expect(askingForServices(given, addresses, ours, 'directly')).toEqual(given);
    expect(askingForServices(given, addresses, ours, 'through the engine')).toEqual(given);
  }
  expect(askingForServices({ Dns: ['10.0.2.53'] }, addresses, ours, 'directly').Dns).toEqual([ours]);
});

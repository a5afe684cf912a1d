import { expect, test } from 'vitest';
import { problemsIn, stackOf } from '../../../test/support/compose-model.ts';

function messagesOf(resolver: object, web: object, network: object = {}): string[] {
  const services = { resolver: { image: 'unbound', ...resolver }, web: { image: 'web', ...web } };
  const networks = { default: { ipam: { config: [{ subnet: '192.168.203.0/24' }] }, ...network } };
  const files = { 'compose.yaml': JSON.stringify({ services, networks }) };
  return problemsIn(() => stackOf({ files })).map(({ message }) => message);
}

const ADDRESS = '192.168.203.25';

test('names the keys that use a fixed address', () => {
  const web = { dns: [ADDRESS], environment: { UPSTREAM: `${ADDRESS}#5054`, OTHER: `${ADDRESS}4` } };
  expect(messagesOf({ networks: { default: { ipv4_address: ADDRESS } } }, web)).toEqual([
    expect.stringMatching(/this address in services\.web\.dns, services\.web\.environment\.UPSTREAM$/),
  ]);
});

test('refuses a DNS server at an address that was removed, unless a standalone container can have it', () => {
  expect(messagesOf({}, { dns: [ADDRESS] })).toEqual([expect.stringContaining(`nothing would respond at ${ADDRESS}`)]);
  expect(messagesOf({}, { dns: [ADDRESS] }, { attachable: true })).toEqual([]);
  expect(messagesOf({}, { dns: ['192.0.2.53'] })).toEqual([]);
});

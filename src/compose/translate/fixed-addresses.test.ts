import { expect, test } from 'vitest';
import { problemsIn, stackOf } from '../../../test/support/compose-model.ts';

function translate(resolver: object, web: object, network: object = {}) {
  const services = { resolver: { image: 'unbound', ...resolver }, web: { image: 'web', ...web } };
  const networks = { default: { ipam: { config: [{ subnet: '192.168.203.0/24' }] }, ...network } };
  const files = { 'compose.yaml': JSON.stringify({ services, networks }) };
  return stackOf({ files });
}

const ADDRESS = '192.168.203.25';

test('names the keys that use a fixed address', () => {
  const web = { dns: [ADDRESS], environment: { UPSTREAM: `${ADDRESS}#5054`, OTHER: `${ADDRESS}4` } };
  const problems = problemsIn(() => translate({ networks: { default: { ipv4_address: ADDRESS } } }, web));
  expect(problems.map(({ message }) => message)).toEqual([
    expect.stringMatching(/this address in services\.web\.dns, services\.web\.environment\.UPSTREAM$/),
  ]);
});

test('accepts a DNS server at an address that was removed, and warns unless a standalone container can have it', () => {
  const notesOn = (server: string, network = {}) =>
    translate({}, { dns: [server] }, network).notes.filter(({ message }) => message.includes(server));
  expect(notesOn(ADDRESS)).toMatchObject([{ level: 'warning' }]);
  expect(notesOn(ADDRESS, { attachable: true })).toEqual([]);
  expect(notesOn('192.0.2.53')).toEqual([]);
});

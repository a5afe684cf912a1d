import { expect, test } from 'vitest';
import type { Risk } from '../../contract/index.ts';
import type { Node } from '../../model/index.ts';
import { type ClusterSetup, describeProtection } from './protection.ts';

const nodesOf = (...roles: string[]) =>
  roles.map((Role, index) => ({ Spec: { Role }, Description: { Hostname: `server${index + 1}` } }) as Node);
const risksOf = (...kinds: Risk['Kind'][]) => {
  const Risks = kinds.map((Kind) => ({ Kind, Critical: Kind !== 'unplaced', Message: Kind, Fix: 'Fix it.' }));
  return { Nodes: [{ ID: 'a', Name: 'server1', Risks }] };
};
const safe: ClusterSetup = {
  nodes: nodesOf('manager', 'manager', 'manager'),
  resilience: risksOf('unplaced'),
  ingress: { Enabled: true, TrustedProxies: ['192.0.2.9/32'] },
  volumes: [],
  hasRepository: true,
};
const volume = { Name: 'shop_db', Driver: 'local', NodeID: 'a', Hostname: 'server1', Services: ['shop_db'] };
const problemsWith = (setup: Partial<ClusterSetup>) => describeProtection({ ...safe, ...setup }).join('\n');

test('lists nothing for a protected cluster', () => {
  const volumes = [
    { ...volume, LastBackup: { Time: '2030-01-01T00:00:00Z', Kind: 'dump' } as const },
    { ...volume, Services: [] },
  ];
  expect(problemsWith({ volumes })).toMatch(/^The cluster survives[^\n]*$/);
});

test.each<[string, Partial<ClusterSetup>]>([
  ['ruche node add USER@HOST USER@HOST', { nodes: nodesOf('manager') }],
  ['Add a third server', { nodes: nodesOf('manager', 'worker') }],
  ['ruche node update --role manager server2 server3', { nodes: nodesOf('manager', 'worker', 'worker', 'worker') }],
  ['If server1 fails, down.', { resilience: risksOf('down') }],
  ['--dns-zone', { ingress: { Enabled: true, TrustedProxies: [] } }],
  ['Nothing is backed up.', { hasRepository: false }],
  ['have the label ruche.backup.schedule, and run: ruche backup now', { volumes: [volume] }],
  ['These volumes have no backup: shop_db.', { volumes: [volume] }],
])('says "%s"', (text, setup) => {
  expect(problemsWith(setup)).toContain(text);
});

test('does not repeat the loss of the quorum for each service', () => {
  const text = problemsWith({ nodes: nodesOf('manager'), resilience: risksOf('quorum', 'down', 'data') });
  expect(text.match(/If server1 fails.*/g)).toEqual(['If server1 fails, data.']);
});

test.each(['server1', '$(reboot)'])('recommends a command with the ID of a worker that calls itself %s', (Hostname) => {
  const worker = { ID: 'abc', Spec: { Role: 'worker' }, Description: { Hostname } } as Node;
  expect(problemsWith({ nodes: [...nodesOf('manager', 'worker'), worker] })).toContain('--role manager server2 abc');
});

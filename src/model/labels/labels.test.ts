import { expect, test } from 'vitest';
import { registerLabel } from '../../../test/support/labels.ts';
import { LEVEL_0_8 } from '../cluster/feature-level.ts';
import { meshModeOf } from '../service/policies.ts';
import { checkLabels, labelFeatures, labelPrivileges } from './check.ts';
import { labelGroups, labelValue } from './lookup.ts';
import { labelRegistry } from './registry.ts';
import type { LabelRule } from './rule.ts';

const modesOf = (text: string) => [80, 8080].map((port) => meshModeOf({ Labels: { 'ruche.mesh': text } }, port));

test('sets the mesh mode for all published ports or for individual ones', () => {
  expect(meshModeOf({}, 80)).toBe('keep');
  expect(modesOf('snat')).toEqual(['snat', 'snat']);
  expect(modesOf('8080=local')).toEqual(['keep', 'local']);
  expect(modesOf('snat, 8080=local')).toEqual(['snat', 'local']);
});

test.each(['', 'hide', '8080', '8080=', '0=snat', '70000=snat', 'snat,local', '80=snat,80=local'])(
  'rejects %j',
  (value) => {
    expect(() => checkLabels({ 'ruche.mesh': value }, 'service')).toThrow('keep, snat or local');
  },
);

test.each<[string, LabelRule]>(Object.entries(labelRegistry))('the default of %s is valid', (_name, rule) => {
  const isValid = rule.default === undefined || rule.type.parse(rule.default) !== undefined;
  expect(isValid).toBe(true);
});

test('reads typed values, and the default of an absent label', () => {
  expect(labelValue({ Labels: { 'ruche.drain.timeout': '1m' } }, 'ruche.drain.timeout')).toBe(60_000);
  expect(labelValue({ Labels: { 'ruche.drain.timeout': '0' } }, 'ruche.drain.timeout')).toBe(0);
  expect(labelValue({}, 'ruche.drain.timeout')).toBe(600_000);
  expect(labelValue({}, 'ruche.volume.nodes')).toBeUndefined();
});

test.each([
  ['service', 'ruche.http.basicauth', 'x', 'did you mean "ruche.http.basic-auth"?'],
  ['container', 'ruche.http.basicauth', 'x', 'did you mean "ruche.http.basic-auth"?'],
  ['service', 'ruche.http.basicauth.users', 'x', 'did you mean "ruche.http.basic-auth"?'],
  ['service', 'ruche.http.admin.basicauth', 'x', 'did you mean "ruche.http.admin.basic-auth"?'],
  ['service', 'ruche.drain.oder', 'x', 'did you mean "ruche.drain.order"?'],
  ['container', 'ruche.anything', 'x', 'unknown label "ruche.anything"'],
  ['service', 'ruche.drain.order', 'start-last', 'must be one of stop-first, start-first, not "start-last"'],
  ['service', 'ruche.drain.timeout', '10', 'must be a duration such as 1m30s'],
  ['service', 'ruche.update.deadline', '0s', 'must be a positive duration'],
  ['service', 'ruche.network.forwarding', 'yes', 'must be true or false'],
  ['container', 'ruche.lb', 'random', 'has no effect on a container: set it on the service with --label'],
  ['service', 'ruche.eviction.pause', '1s', 'has no effect on a service: set it in the swarm spec'],
  ['cluster', 'ruche-hold-feature-level', 'yes', 'must be true or false'],
] as const)('rejects the %s label %s=%s', (scope, label, value, message) => {
  expect(() => checkLabels({ [label]: value }, scope)).toThrow(message);
});

test('does not check the labels of other programs', () => {
  expect(() => checkLabels({ 'traefik.x': '', constructor: '', ruche: '' }, 'service')).not.toThrow();
});

test('a label with groups is validated, gated, authorized and read in each group', () => {
  registerLabel('ruche.test.on', { hasGroups: true, privilege: 'label', default: 'false' });
  const Labels = { 'ruche.test.web.on': 'true', 'ruche.test.admin.on': 'false' };
  expect(() => checkLabels(Labels, 'service')).not.toThrow();
  expect(() => checkLabels({ 'ruche.test.web.on': '1' }, 'service')).toThrow('label ruche.test.web.on must be true');
  expect([...labelFeatures(Labels, 'service')]).toContainEqual({
    name: 'the label ruche.test.web.on',
    level: LEVEL_0_8,
  });
  expect(labelPrivileges('ruche.test.web.on', 'true')).toEqual(['label:ruche.test.on']);
  expect(labelGroups(Labels, 'ruche.test')).toEqual(['admin', 'web']);
  expect(labelGroups({ ...Labels, 'ruche.test.on': 'true' }, 'ruche.test')).toEqual([undefined, 'admin', 'web']);
  const values = ['web', 'admin', undefined].map((group) => labelValue({ Labels }, 'ruche.test.on' as never, group));
  expect(values).toEqual([true, false, false]);
});

test.each([
  'ruche.test..on',
  'ruche.test.Web.on',
  'ruche.test.a.b.on',
  'ruche.test.a b.on',
  'ruche.test.a.on\n',
  'ruche.drain.web.order',
])('rejects the group in %j', (label) => {
  registerLabel('ruche.test.on', { hasGroups: true });
  expect(() => checkLabels({ [label]: 'true' }, 'service')).toThrow('unknown label');
});

test('derives privileges from the registry, and requires one for an unknown label', () => {
  registerLabel('ruche.test.root', { privilege: 'security-options' });
  registerLabel('ruche.test.ports', { privilege: { name: 'port', valuesOf: (text) => text.split(',') } });
  expect(labelPrivileges('ruche.lb', 'random')).toEqual([]);
  expect(labelPrivileges('ruche.test.root', 'true')).toEqual(['security-options']);
  expect(labelPrivileges('ruche.test.ports', '80,443')).toEqual(['port:80', 'port:443']);
  expect(labelPrivileges('ruche.unknown', '')).toEqual(['label:ruche.unknown']);
});

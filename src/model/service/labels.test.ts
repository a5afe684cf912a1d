import { expect, test } from 'vitest';
import { checkLabels } from './labels.ts';
import { meshModeOf } from './policies.ts';

const modesOf = (text: string) => [80, 8080].map((port) => meshModeOf({ Labels: { 'ruche.mesh': text } }, port));

test('sets the mesh mode for all published ports or for individual ones', () => {
  expect(meshModeOf({}, 80)).toBe('keep');
  expect(modesOf('snat')).toEqual(['snat', 'snat']);
  expect(modesOf('8080=local')).toEqual(['keep', 'local']);
  expect(modesOf('snat, 8080=local')).toEqual(['snat', 'local']);
});

test.each([
  '',
  'hide',
  '8080',
  '8080=',
  '0=snat',
  '70000=snat',
  'snat,local',
  '80=snat,80=local',
])('rejects %j', (value) => {
  expect(() => checkLabels({ 'ruche.mesh': value })).toThrow('keep, snat or local');
});

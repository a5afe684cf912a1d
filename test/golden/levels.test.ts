import { expect, test } from 'vitest';
import { kinds, labelRegistry } from '../../src/model/index.ts';
import previousRelease from './data/previous-release.json' with { type: 'json' };

test.each([
  { what: 'kind', definitions: kinds, known: previousRelease.kinds },
  { what: 'label', definitions: labelRegistry, known: previousRelease.labels },
])('each $what that the previous release lacks declares a feature level', ({ definitions, known }) => {
  const added = Object.entries<object>(definitions).filter(([name]) => !known.includes(name));
  const withoutLevel = added.filter(([, definition]) => !('level' in definition));
  expect(withoutLevel.map(([name]) => name)).toEqual([]);
});
